# A container that advertises a second client port, on which it does not listen.
# Source: rancher/rke cluster/plan.go
exec "$ETCD" --peer-client-cert-auth --client-cert-auth --name=etcd-node1 --data-dir=rancher/etcd \
  --listen-client-urls=https://0.0.0.0:2379 \
  --advertise-client-urls=https://10.0.0.1:4001,https://10.0.0.1:2379 \
  --listen-peer-urls=https://0.0.0.0:2380 --initial-advertise-peer-urls=https://10.0.0.1:2380 \
  --initial-cluster=etcd-node1=https://10.0.0.1:2380 --initial-cluster-token=etcd-cluster-1 \
  --initial-cluster-state=new --cert-file=pki/member.pem --key-file=pki/member-key.pem \
  --trusted-ca-file=pki/ca.pem --peer-cert-file=pki/member.pem --peer-key-file=pki/member-key.pem \
  --peer-trusted-ca-file=pki/ca.pem
