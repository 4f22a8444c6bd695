# An environment file in which Ansible wrote a truth value of Python.
# Source: openshift/openshift-ansible roles/etcd/templates/etcd.conf.j2
export ETCD_NAME=master.example.test
export ETCD_LISTEN_CLIENT_URLS=https://10.0.0.1:2379,https://127.0.0.1:2379
export ETCD_ADVERTISE_CLIENT_URLS=https://10.0.0.1:2379
export ETCD_LISTEN_PEER_URLS=https://10.0.0.1:2380
export ETCD_INITIAL_ADVERTISE_PEER_URLS=https://10.0.0.1:2380
export ETCD_INITIAL_CLUSTER=master.example.test=https://10.0.0.1:2380 ETCD_DATA_DIR=var/lib/etcd/
export ETCD_HEARTBEAT_INTERVAL=500 ETCD_ELECTION_TIMEOUT=2500 ETCD_QUOTA_BACKEND_BYTES=4294967296
export ETCD_CERT_FILE=pki/member.pem ETCD_KEY_FILE=pki/member-key.pem
export ETCD_TRUSTED_CA_FILE=pki/ca.pem ETCD_PEER_CERT_FILE=pki/member.pem
export ETCD_PEER_KEY_FILE=pki/member-key.pem ETCD_PEER_TRUSTED_CA_FILE=pki/ca.pem
export ETCD_CLIENT_CERT_AUTH=true ETCD_PEER_CLIENT_CERT_AUTH=true ETCD_DEBUG=False
exec "$ETCD"
