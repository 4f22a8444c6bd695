# TLS that verifies only the member.
# Source: etcd-io/website content/en/docs/v3.5/op-guide/security.md
exec "$ETCD" --name infra0 --data-dir infra0 --cert-file=pki/member.pem \
  --key-file=pki/member-key.pem --advertise-client-urls=https://127.0.0.1:2379 \
  --listen-client-urls=https://127.0.0.1:2379
