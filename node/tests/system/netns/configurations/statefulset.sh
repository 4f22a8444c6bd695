# The StatefulSet of the manual, with the log in its own directory.
# Source: etcd-io/website content/en/docs/v3.6/op-guide/kubernetes.md
exec "$ETCD" --name=etcd-0 --listen-client-urls=http://0.0.0.0:2379 \
  --advertise-client-urls=http://10.0.0.1:2379 --listen-peer-urls=http://0.0.0.0:2380 \
  --initial-advertise-peer-urls=http://10.0.0.1:2380 \
  --initial-cluster=etcd-0=http://10.0.0.1:2380 --data-dir=data --wal-dir=data/wal \
  --initial-cluster-token=etcd-default --listen-metrics-urls=http://0.0.0.0:8080
