# A unit that sets only the directory, and the id of the machine as the name.
# Source: etcd-io/etcd contrib/systemd/etcd.service
export ETCD_DATA_DIR=var/lib/etcd ETCD_NAME=0123456789abcdef0123456789abcdef
exec "$ETCD"
