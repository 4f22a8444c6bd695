# The same chart with self-signed certificates.
# Source: bitnami/charts bitnami/etcd/templates/statefulset.yaml
export ETCD_NAME=etcd-0 ETCD_LISTEN_CLIENT_URLS=https://0.0.0.0:2379
export ETCD_ADVERTISE_CLIENT_URLS=https://10.0.0.1:2379
export ETCD_LISTEN_PEER_URLS=https://0.0.0.0:2380
export ETCD_INITIAL_ADVERTISE_PEER_URLS=https://10.0.0.1:2380 ETCD_DATA_DIR=bitnami/etcd/data
export ETCD_AUTO_TLS=true ETCD_PEER_AUTO_TLS=true
exec "$ETCD"
