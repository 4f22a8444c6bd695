# The file that k3s generates for its embedded member.
# Source: k3s-io/k3s pkg/daemons/executor/executor.go
cat >config <<'END'
name: server-1-5f3a9c
listen-client-urls: https://10.0.0.1:2379,https://127.0.0.1:2379
advertise-client-urls: https://10.0.0.1:2379
listen-peer-urls: https://10.0.0.1:2380
initial-advertise-peer-urls: https://10.0.0.1:2380
initial-cluster: server-1-5f3a9c=https://10.0.0.1:2380
data-dir: db/etcd
initial-cluster-state: new
listen-metrics-urls: http://127.0.0.1:2381
heartbeat-interval: 500
election-timeout: 5000
snapshot-count: 10000
logger: zap
log-outputs:
- stderr
client-transport-security:
  cert-file: pki/member.pem
  key-file: pki/member-key.pem
  trusted-ca-file: pki/ca.pem
  client-cert-auth: true
peer-transport-security:
  cert-file: pki/member.pem
  key-file: pki/member-key.pem
  trusted-ca-file: pki/ca.pem
  client-cert-auth: true
END
exec "$ETCD" --config-file=config
