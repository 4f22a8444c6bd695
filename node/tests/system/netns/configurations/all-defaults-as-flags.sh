# A script that repeats the defaults, also those of the v2 proxy. Its --wal-dir is the default place
# here, and --debug is left out.
# Source: skiplee85/k8s master/etcd/start.sh
exec "$ETCD" --name master1 --listen-client-urls https://10.0.0.1:2379,http://127.0.0.1:2379 \
  --advertise-client-urls https://10.0.0.1:2379 --listen-peer-urls https://10.0.0.1:2380 \
  --initial-advertise-peer-urls https://10.0.0.1:2380 \
  --initial-cluster master1=https://10.0.0.1:2380 --data-dir etcd/data \
  --wal-dir etcd/data/member/wal --quota-backend-bytes 0 --strict-reconfig-check=false \
  --proxy off --proxy-failure-wait 5000 --proxy-refresh-interval 30000 --proxy-dial-timeout 1000 \
  --proxy-write-timeout 5000 --proxy-read-timeout 0 --cert-file=pki/member.pem \
  --key-file=pki/member-key.pem --trusted-ca-file=pki/ca.pem --peer-cert-file=pki/member.pem \
  --peer-key-file=pki/member-key.pem --peer-trusted-ca-file=pki/ca.pem --client-cert-auth=true \
  --peer-client-cert-auth=true --auto-tls=false --peer-auto-tls=false --force-new-cluster=false
