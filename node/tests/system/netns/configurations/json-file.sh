# Keys of the sample file as JSON with tabs. A time is a number of nanoseconds.
# Source: etcd-io/etcd etcd.conf.yml.sample
cat >etcd.json <<'END'
{
	"name": "json",
	"listen-client-urls": "http://127.0.0.1:2379, http://10.0.0.1:2379",
	"quota-backend-bytes": 4.294967296e+09,
	"max-txn-ops": 1024,
	"grpc-keepalive-interval": 30000000000,
	"logger": "zap",
	"log-outputs": ["stdout", "etcd.log"],
	"client-transport-security": {"auto-tls": false}
}
END
exec "$ETCD" --config-file etcd.json
