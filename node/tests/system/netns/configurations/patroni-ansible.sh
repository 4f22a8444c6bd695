# The store of a PostgreSQL cluster with Patroni, with slow timers.
# Source: vitabaks/postgresql_cluster roles/etcd/templates/etcd.conf.j2
export ETCD_NAME=pgnode01 ETCD_LISTEN_CLIENT_URLS=http://10.0.0.1:2379,http://127.0.0.1:2379
export ETCD_ADVERTISE_CLIENT_URLS=http://10.0.0.1:2379 ETCD_LISTEN_PEER_URLS=http://10.0.0.1:2380
export ETCD_INITIAL_ADVERTISE_PEER_URLS=http://10.0.0.1:2380
export ETCD_INITIAL_CLUSTER=pgnode01=http://10.0.0.1:2380
export ETCD_INITIAL_CLUSTER_TOKEN=etcd-postgres-cluster ETCD_DATA_DIR=var/lib/etcd
export ETCD_ELECTION_TIMEOUT=5000 ETCD_HEARTBEAT_INTERVAL=1000
export ETCD_INITIAL_ELECTION_TICK_ADVANCE=false ETCD_ENABLE_V2=true
exec "$ETCD"
