# The static pod of a control plane, with the names of etcd 3.6.
# Source: kubernetes/kubernetes cmd/kubeadm/app/phases/etcd/local.go
# Needs etcd: 3.6
exec "$ETCD" --name=cp1 --listen-client-urls=https://10.0.0.1:2379,https://127.0.0.1:2379 \
  --advertise-client-urls=https://10.0.0.1:2379 --listen-peer-urls=https://10.0.0.1:2380 \
  --initial-advertise-peer-urls=https://10.0.0.1:2380 --initial-cluster=cp1=https://10.0.0.1:2380 \
  --data-dir=var/lib/etcd --cert-file=pki/member.pem --key-file=pki/member-key.pem \
  --trusted-ca-file=pki/ca.pem --peer-cert-file=pki/member.pem --peer-key-file=pki/member-key.pem \
  --peer-trusted-ca-file=pki/ca.pem --client-cert-auth=true --peer-client-cert-auth=true \
  --snapshot-count=10000 --listen-metrics-urls=http://127.0.0.1:2381 \
  --feature-gates=InitialCorruptCheck=true --watch-progress-notify-interval=5s
