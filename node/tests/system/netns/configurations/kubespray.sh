# An environment file with the v2 proxy turned off.
# Source: kubernetes-sigs/kubespray roles/etcd/templates/etcd.env.j2
export ETCD_NAME=etcd1 ETCD_LISTEN_CLIENT_URLS=https://10.0.0.1:2379,https://127.0.0.1:2379
export ETCD_ADVERTISE_CLIENT_URLS=https://10.0.0.1:2379
export ETCD_LISTEN_PEER_URLS=https://10.0.0.1:2380
export ETCD_INITIAL_ADVERTISE_PEER_URLS=https://10.0.0.1:2380
export ETCD_INITIAL_CLUSTER=etcd1=https://10.0.0.1:2380 ETCD_DATA_DIR=var/lib/etcd
export ETCD_INITIAL_CLUSTER_STATE=new ETCD_INITIAL_CLUSTER_TOKEN=k8s_etcd ETCD_METRICS=basic
export ETCD_PROXY=off ETCD_ELECTION_TIMEOUT=5000 ETCD_HEARTBEAT_INTERVAL=250
export ETCD_AUTO_COMPACTION_RETENTION=8 ETCD_CERT_FILE=pki/member.pem
export ETCD_KEY_FILE=pki/member-key.pem ETCD_TRUSTED_CA_FILE=pki/ca.pem
export ETCD_PEER_CERT_FILE=pki/member.pem ETCD_PEER_KEY_FILE=pki/member-key.pem
export ETCD_PEER_TRUSTED_CA_FILE=pki/ca.pem ETCD_CLIENT_CERT_AUTH=true
export ETCD_PEER_CLIENT_CERT_AUTH=True
exec "$ETCD"
