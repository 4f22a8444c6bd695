# An environment file that also configures etcdctl, with all optional limits.
# Source: kubesphere/kubekey cmd/kk/pkg/etcd/templates/etcd_env.go
export ETCD_NAME=etcd-node1 ETCD_LISTEN_CLIENT_URLS=https://10.0.0.1:2379,https://127.0.0.1:2379
export ETCD_ADVERTISE_CLIENT_URLS=https://10.0.0.1:2379
export ETCD_LISTEN_PEER_URLS=https://10.0.0.1:2380
export ETCD_INITIAL_ADVERTISE_PEER_URLS=https://10.0.0.1:2380
export ETCD_INITIAL_CLUSTER=etcd-node1=https://10.0.0.1:2380 ETCD_DATA_DIR=var/lib/etcd
export ETCD_PROXY=off ETCD_ENABLE_V2=true ETCD_METRICS=extensive ETCD_SNAPSHOT_COUNT=10000
export ETCD_QUOTA_BACKEND_BYTES=3221225472 ETCD_MAX_REQUEST_BYTES=4194304 ETCD_MAX_SNAPSHOTS=5
export ETCD_MAX_WALS=5 ETCD_LOG_LEVEL=warn ETCD_UNSUPPORTED_ARCH=arm64
export ETCD_CERT_FILE=pki/member.pem ETCD_KEY_FILE=pki/member-key.pem
export ETCD_TRUSTED_CA_FILE=pki/ca.pem ETCD_PEER_CERT_FILE=pki/member.pem
export ETCD_PEER_KEY_FILE=pki/member-key.pem ETCD_PEER_TRUSTED_CA_FILE=pki/ca.pem
export ETCD_CLIENT_CERT_AUTH=true ETCDCTL_ENDPOINTS=https://127.0.0.1:2379
export ETCDCTL_CACERT=pki/ca.pem
exec "$ETCD"
