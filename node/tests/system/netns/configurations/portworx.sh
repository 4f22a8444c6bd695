# A container on another client port, with its data under its name.
# Source: andrewh1978/px-deploy assets/training/Disaster_Recovery/etcd.sh
exec "$ETCD" -name etcd0 -auto-compaction-retention=3 -quota-backend-bytes=8589934592 \
  -advertise-client-urls http://10.0.0.1:2382 -listen-client-urls http://0.0.0.0:2382
