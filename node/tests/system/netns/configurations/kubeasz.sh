# A unit with TLS on the network and plaintext on loopback, on one port number.
# Source: easzlab/kubeasz roles/etcd/templates/etcd.service.j2
exec "$ETCD" --name=etcd-10.0.0.1 \
  --listen-client-urls=https://10.0.0.1:2379,http://127.0.0.1:2379 \
  --advertise-client-urls=https://10.0.0.1:2379 --listen-peer-urls=https://10.0.0.1:2380 \
  --initial-advertise-peer-urls=https://10.0.0.1:2380 \
  --initial-cluster=etcd-10.0.0.1=https://10.0.0.1:2380 --cert-file=pki/member.pem \
  --key-file=pki/member-key.pem --trusted-ca-file=pki/ca.pem --peer-cert-file=pki/member.pem \
  --peer-key-file=pki/member-key.pem --peer-trusted-ca-file=pki/ca.pem \
  --initial-cluster-token=etcd-cluster-0 --data-dir=var/lib/etcd --snapshot-count=50000 \
  --auto-compaction-retention=1 --max-request-bytes=10485760 --quota-backend-bytes=8589934592
