# A unit whose values are separate arguments.
# Source: swarmstack/swarmstack ansible/roles/common/files/etc/systemd/system/etcd3.service.js
exec "$ETCD" --name etcd-swarm01 --listen-client-urls http://0.0.0.0:2379 \
  --advertise-client-urls http://10.0.0.1:2379 --listen-peer-urls http://10.0.0.1:2380 \
  --initial-advertise-peer-urls http://10.0.0.1:2380 \
  --initial-cluster etcd-swarm01=http://10.0.0.1:2380 --data-dir var/lib/etcd \
  --quota-backend-bytes 8589934592 --auto-compaction-retention 3 \
  --initial-cluster-token my-etcd-token
