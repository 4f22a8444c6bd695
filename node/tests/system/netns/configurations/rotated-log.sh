# A log file with rotation, and a separate port for HTTP.
# Source: etcd-io/website content/en/docs/v3.6/op-guide/configuration.md
# Needs etcd: 3.5
exec "$ETCD" --name=m1 --listen-client-urls=http://10.0.0.1:2379,http://127.0.0.1:2379 \
  --advertise-client-urls=http://10.0.0.1:2379 --listen-peer-urls=http://10.0.0.1:2380 \
  --initial-advertise-peer-urls=http://10.0.0.1:2380 --initial-cluster=m1=http://10.0.0.1:2380 \
  --listen-client-http-urls=http://127.0.0.1:2382 --log-outputs=etcd.log --enable-log-rotation \
  --log-rotation-config-json='{"maxsize": 10, "maxbackups": 3, "compress": true}'
