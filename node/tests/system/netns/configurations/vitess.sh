# A script whose URL has a host name, and whose directory ends with a slash.
# Source: vitessio/vitess examples/common/scripts/etcd-up.sh
exec "$ETCD" --data-dir vtdataroot/etcd/ --listen-client-urls http://localhost:2379 \
  --advertise-client-urls http://localhost:2379
