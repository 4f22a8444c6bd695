# A file with quoted values. A CA file alone makes client certificates necessary.
# Source: Vonng/pigsty roles/etcd/templates/etcd.conf.j2
cat >etcd.conf <<'END'
name: "etcd-1"
listen-client-urls: "https://10.0.0.1:2379,https://127.0.0.1:2379"
advertise-client-urls: "https://10.0.0.1:2379"
listen-peer-urls: "https://10.0.0.1:2380"
initial-advertise-peer-urls: "https://10.0.0.1:2380"
initial-cluster: "etcd-1=https://10.0.0.1:2380"
data-dir: data/etcd
initial-cluster-token: "etcd"
auto-compaction-mode: periodic
auto-compaction-retention: "24h"
client-transport-security:
  cert-file: pki/member.pem
  key-file: pki/member-key.pem
  trusted-ca-file: pki/ca.pem
peer-transport-security:
  cert-file: pki/member.pem
  key-file: pki/member-key.pem
  trusted-ca-file: pki/ca.pem
END
exec "$ETCD" --config-file etcd.conf
