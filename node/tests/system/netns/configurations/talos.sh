# The first control plane of a machine with IPv6, which listens on all addresses.
# Source: siderolabs/talos internal/app/machined/pkg/system/services/etcd.go
exec "$ETCD" --name=talos-1 --data-dir=var/lib/etcd --listen-client-urls='https://[::]:2379' \
  --listen-peer-urls='https://[::]:2380' --advertise-client-urls=https://10.0.0.1:2379 \
  --initial-advertise-peer-urls=https://10.0.0.1:2380 \
  --initial-cluster=talos-1=https://10.0.0.1:2380 --initial-cluster-state=new \
  --cert-file=pki/member.pem --key-file=pki/member-key.pem --trusted-ca-file=pki/ca.pem \
  --peer-cert-file=pki/member.pem --peer-key-file=pki/member-key.pem \
  --peer-trusted-ca-file=pki/ca.pem --client-cert-auth=true --peer-client-cert-auth=true
