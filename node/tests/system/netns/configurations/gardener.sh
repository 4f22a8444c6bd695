# A file that advertises a wildcard address, and leaves the peers to the defaults.
# Source: gardener-attic/virtual-garden pkg/virtualgarden/templates/etcd-config.yaml.gtpl
cat >etcd.yml <<'END'
name: etcd-main
data-dir: var/etcd/data/new.etcd
client-transport-security:
  cert-file: pki/member.pem
  key-file: pki/member-key.pem
  trusted-ca-file: pki/ca.pem
  client-cert-auth: true
  auto-tls: false
advertise-client-urls: https://0.0.0.0:2379
listen-client-urls: https://0.0.0.0:2379
initial-cluster-token: 'new'
initial-cluster-state: 'new'
snapshot-count: 75000
quota-backend-bytes: 8589934592
metrics: basic
END
exec "$ETCD" --config-file etcd.yml
