# A container that listens on all addresses and advertises loopback.
# Source: pjvds/streamdb scripts/etcd.ps1
exec "$ETCD" --name etcd-1 --data-dir etcd-data --listen-client-urls http://0.0.0.0:2379 \
  --advertise-client-urls http://localhost:2379 --listen-peer-urls http://0.0.0.0:2380 \
  --initial-advertise-peer-urls http://127.0.0.1:2380 \
  --initial-cluster etcd-1=http://127.0.0.1:2380 --auto-compaction-retention 1
