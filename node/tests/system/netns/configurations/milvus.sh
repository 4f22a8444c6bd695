# A container with variables, and with flags that have one dash.
# Source: milvus-io/milvus deployments/docker/standalone/docker-compose.yml
export ETCD_AUTO_COMPACTION_MODE=revision ETCD_AUTO_COMPACTION_RETENTION=1000
export ETCD_QUOTA_BACKEND_BYTES=4294967296 ETCD_SNAPSHOT_COUNT=50000
exec "$ETCD" -advertise-client-urls=http://127.0.0.1:2379 -listen-client-urls http://0.0.0.0:2379 \
  --data-dir etcd
