# A static pod with extensive metrics on a port with TLS. Its Unix socket is left out.
# Source: openshift/cluster-etcd-operator bindata/etcd/pod.yaml
export ETCD_NAME=master-0 ETCD_INITIAL_CLUSTER=master-0=https://10.0.0.1:2380
export ETCD_STATIC_POD_VERSION=7
exec "$ETCD" --logger=zap --log-level=info --experimental-initial-corrupt-check=true \
  --snapshot-count=10000 --listen-client-urls=https://0.0.0.0:2379 \
  --listen-peer-urls=https://0.0.0.0:2380 --advertise-client-urls=https://10.0.0.1:2379 \
  --initial-advertise-peer-urls=https://10.0.0.1:2380 --cert-file=pki/member.pem \
  --key-file=pki/member-key.pem --trusted-ca-file=pki/ca.pem --peer-cert-file=pki/member.pem \
  --peer-key-file=pki/member-key.pem --peer-trusted-ca-file=pki/ca.pem --client-cert-auth=true \
  --peer-client-cert-auth=true --metrics=extensive --listen-metrics-urls=https://0.0.0.0:9978
