# A unit that listens on a host name, which is not allowed.
# Source: ashlineldridge/k1s cloud-init/etcd.service.tpl
# Refused: expected IP in URL for binding
exec "$ETCD" --name etcd.k1s.test \
  --listen-client-urls https://10.0.0.1:2379,https://127.0.0.1:2379 \
  --advertise-client-urls https://10.0.0.1:2379 --listen-peer-urls https://etcd.k1s.test:2380 \
  --initial-advertise-peer-urls https://10.0.0.1:2380 \
  --initial-cluster etcd.k1s.test=https://10.0.0.1:2380 --cert-file=pki/member.pem \
  --key-file=pki/member-key.pem --trusted-ca-file=pki/ca.pem --peer-cert-file=pki/member.pem \
  --peer-key-file=pki/member-key.pem --peer-trusted-ca-file=pki/ca.pem
