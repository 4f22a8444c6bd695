# A container with two URLs and no data directory.
# Source: apache/apisix-docker example/docker-compose.yml
export ETCD_ENABLE_V2=true ALLOW_NONE_AUTHENTICATION=yes
export ETCD_ADVERTISE_CLIENT_URLS=http://etcd:2379 ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379
exec "$ETCD"
