# A pod of a chart: the list of members ends with a comma, and Kubernetes adds the variables of two
# Services.
# Source: bitnami/charts bitnami/etcd/templates/statefulset.yaml
export ETCD_NAME=etcd-0 ETCD_DATA_DIR=bitnami/etcd/data
export ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379 ETCD_LISTEN_PEER_URLS=http://0.0.0.0:2380
export ETCD_ADVERTISE_CLIENT_URLS=http://etcd-0.etcd-headless.test:2379
export ETCD_INITIAL_ADVERTISE_PEER_URLS=http://10.0.0.1:2380
export ETCD_INITIAL_CLUSTER=etcd-0=http://10.0.0.1:2380,
export ETCD_INITIAL_CLUSTER_TOKEN=etcd-cluster-k8s ALLOW_NONE_AUTHENTICATION=yes
export ETCD_SERVICE_HOST=10.0.0.1 ETCD_SERVICE_PORT=2379 ETCD_PORT=tcp://10.0.0.1:2379
export ETCD_PORT_2379_TCP_PROTO=tcp ETCD_DISCOVERY_SERVICE_HOST=10.0.0.1
export ETCD_DISCOVERY_PORT=tcp://10.0.0.1:2379
exec "$ETCD"
