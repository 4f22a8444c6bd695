# The unit of the package: a name, a directory, and defaults for all URLs.
# Source: Debian's package etcd-server, etcd.service
export DAEMON_ARGS= ETCD_NAME=host1 ETCD_DATA_DIR=var/lib/etcd/default
exec "$ETCD" $DAEMON_ARGS
