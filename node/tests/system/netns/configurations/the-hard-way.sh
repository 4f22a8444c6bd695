# A unit with one member on loopback.
# Source: kelseyhightower/kubernetes-the-hard-way units/etcd.service
exec "$ETCD" --name controller --listen-client-urls http://127.0.0.1:2379 \
  --advertise-client-urls http://127.0.0.1:2379 --listen-peer-urls http://127.0.0.1:2380 \
  --initial-advertise-peer-urls http://127.0.0.1:2380 \
  --initial-cluster controller=http://127.0.0.1:2380 --initial-cluster-token etcd-cluster-0 \
  --initial-cluster-state new --data-dir=var/lib/etcd
