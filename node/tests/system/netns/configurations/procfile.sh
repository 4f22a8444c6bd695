# Three members on one machine.
# Source: etcd-io/etcd Procfile
members=infra1=http://127.0.0.1:12380,infra2=http://127.0.0.1:22380,infra3=http://127.0.0.1:32380
for n in 1 2 3; do
  "$ETCD" --name infra$n --initial-cluster $members --initial-cluster-token etcd-cluster-1 \
    --listen-client-urls http://127.0.0.1:${n}2379 \
    --advertise-client-urls http://127.0.0.1:${n}2379 --listen-peer-urls http://127.0.0.1:${n}2380 \
    --initial-advertise-peer-urls http://127.0.0.1:${n}2380 --enable-pprof --logger=zap \
    --log-outputs=stderr &
done
wait
