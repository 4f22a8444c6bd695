# The sample file, with its empty keys and the keys of the v2 proxy.
# Source: etcd-io/etcd etcd.conf.yml.sample
cat >etcd.yml <<'END'
name: 'default'
data-dir:
wal-dir:
listen-peer-urls: http://localhost:2380
listen-client-urls: http://localhost:2379
cors:
discovery:
discovery-fallback: 'proxy'
discovery-srv:
initial-cluster:
enable-v2: true
enable-pprof: true
proxy: 'off'
proxy-failure-wait: 5000
proxy-read-timeout: 0
client-transport-security:
  cert-file:
  client-cert-auth: false
peer-transport-security:
  auto-tls: false
  allowed-cn:
self-signed-cert-validity: 1
log-level: debug
logger: zap
log-outputs: [stderr]
force-new-cluster: false
END
exec "$ETCD" --config-file etcd.yml
