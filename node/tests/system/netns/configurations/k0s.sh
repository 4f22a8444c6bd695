# A member on loopback with TLS limits, and without --initial-cluster.
# Source: k0sproject/k0s pkg/component/controller/etcd.go
# Needs etcd: 3.5
exec "$ETCD" --name=controller --data-dir=k0s/etcd --listen-client-urls=https://127.0.0.1:2379 \
  --advertise-client-urls=https://127.0.0.1:2379 --listen-peer-urls=https://10.0.0.1:2380 \
  --initial-advertise-peer-urls=https://10.0.0.1:2380 --cert-file=pki/member.pem \
  --key-file=pki/member-key.pem --trusted-ca-file=pki/ca.pem --peer-cert-file=pki/member.pem \
  --peer-key-file=pki/member-key.pem --peer-trusted-ca-file=pki/ca.pem --client-cert-auth=true \
  --peer-client-cert-auth=true --log-level=info --enable-pprof=false --tls-min-version=TLS1.2 \
  --cipher-suites=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256
