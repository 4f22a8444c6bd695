# A pod that advertises an address on which it does not listen, such as that of a Service.
# Source: romana/kubernetes-ha etcd-bootstrap.yaml.t
exec "$ETCD" --name=etcd-1 --listen-client-urls=http://10.0.0.1:2379,http://127.0.0.1:2379 \
  --advertise-client-urls=http://10.0.0.12:2379 --listen-peer-urls=http://10.0.0.1:2380 \
  --initial-advertise-peer-urls=http://10.0.0.1:2380 \
  --initial-cluster=etcd-1=http://10.0.0.1:2380 --data-dir=var/etcd/data \
  --initial-cluster-state=new
