# A pod of a chart with TLS, and with metrics in plaintext.
# Source: clastix/kamaji-etcd charts/kamaji-etcd/templates/etcd_sts.yaml
exec "$ETCD" --name=etcd-0 --listen-client-urls=https://0.0.0.0:2379 \
  --advertise-client-urls=https://10.0.0.1:2379 --listen-peer-urls=https://0.0.0.0:2380 \
  --initial-advertise-peer-urls=https://10.0.0.1:2380 \
  --initial-cluster=etcd-0=https://10.0.0.1:2380 --data-dir=var/run/etcd \
  --initial-cluster-token=kamaji --listen-metrics-urls=http://0.0.0.0:2381 \
  --cert-file=pki/member.pem --key-file=pki/member-key.pem --trusted-ca-file=pki/ca.pem \
  --peer-cert-file=pki/member.pem --peer-key-file=pki/member-key.pem \
  --peer-trusted-ca-file=pki/ca.pem --client-cert-auth=true --peer-client-cert-auth=true \
  --auto-compaction-mode=periodic --auto-compaction-retention=5m --snapshot-count=10000 \
  --quota-backend-bytes=8589934592
