# A container whose script exports variables that are empty.
# Source: daominah/hello_docker etcd/env.sh
export ETCD_NAME=node-0 ETCD_DATA_DIR=etcd-data ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379
export ETCD_ADVERTISE_CLIENT_URLS=http://0.0.0.0:2379 ETCD_LISTEN_PEER_URLS=http://0.0.0.0:2380
export ETCD_INITIAL_ADVERTISE_PEER_URLS= ETCD_INITIAL_CLUSTER= ETCD_ROOT_PASSWORD=
export ETCD_AUTO_COMPACTION_RETENTION=1
exec "$ETCD"
