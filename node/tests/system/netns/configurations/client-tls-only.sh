# A unit with client certificates, and defaults for the name and the peers.
# Source: daily-ops/cks-tf kubernetes-components/virtualbox/ubuntu/shells/install-etcd-service.sh
exec "$ETCD" --cert-file=pki/member.pem --key-file=pki/member-key.pem \
  --trusted-ca-file=pki/ca.pem --client-cert-auth --listen-client-urls https://127.0.0.1:2379 \
  --advertise-client-urls https://127.0.0.1:2379 --data-dir=var/lib/etcd
