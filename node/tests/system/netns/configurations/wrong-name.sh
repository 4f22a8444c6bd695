# The script as it was published: the name is not in the list of members.
# Source: pjvds/streamdb scripts/etcd.ps1
# Refused: etcd-1
exec "$ETCD" --name etcd-1 --initial-advertise-peer-urls http://localhost:2380 \
  --initial-cluster my-etcd-1=http://localhost:2380
