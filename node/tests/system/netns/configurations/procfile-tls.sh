# Three members with certificates for localhost.
# Source: etcd-io/etcd hack/tls-setup/Procfile
members=infra1=https://localhost:12380,infra2=https://localhost:22380,infra3=https://localhost:32380
for n in 1 2 3; do
  "$ETCD" --name infra$n --initial-cluster $members --initial-cluster-token etcd-cluster-1 \
    --listen-client-urls https://localhost:${n}2379 \
    --advertise-client-urls https://localhost:${n}2379 \
    --listen-peer-urls https://localhost:${n}2380 \
    --initial-advertise-peer-urls https://localhost:${n}2380 --cert-file=pki/member.pem \
    --key-file=pki/member-key.pem --peer-cert-file=pki/member.pem \
    --peer-key-file=pki/member-key.pem --peer-trusted-ca-file=pki/ca.pem --peer-client-cert-auth &
done
wait
