# A file with empty keys, empty sections, and a list on several lines.
# Source: apecloud/kubeblocks-addons addons/etcd/config/etcd.conf.yaml.tpl
cat >etcd.yml <<'END'
name: etcd-0
data-dir: var/run/etcd
wal-dir:
listen-peer-urls: http://0.0.0.0:2380
listen-client-urls: http://0.0.0.0:2379
initial-advertise-peer-urls: http://10.0.0.1:2380
advertise-client-urls:
initial-cluster:
client-transport-security:
peer-transport-security:
quota-backend-bytes: 0
strict-reconfig-check: false
auto-compaction-mode: periodic
auto-compaction-retention: "1"
cipher-suites: [
  TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
  TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384
]
END
exec "$ETCD" --config-file etcd.yml
