# A role that gives every setting as a flag, also the empty ones. It logs to standard output instead
# of the journal.
# Source: githubixx/ansible-role-etcd defaults/main.yml
exec "$ETCD" --name=controller01 \
  --listen-client-urls=https://10.0.0.1:2379,https://127.0.0.1:2379 \
  --advertise-client-urls=https://10.0.0.1:2379 --listen-peer-urls=https://10.0.0.1:2380 \
  --initial-advertise-peer-urls=https://10.0.0.1:2380 \
  --initial-cluster=controller01=https://10.0.0.1:2380 --cert-file=pki/member.pem \
  --key-file=pki/member-key.pem --trusted-ca-file=pki/ca.pem --peer-cert-file=pki/member.pem \
  --peer-key-file=pki/member-key.pem --peer-trusted-ca-file=pki/ca.pem --client-cert-auth=true \
  --peer-client-cert-auth=true --data-dir=var/lib/etcd --wal-dir= --discovery-srv= \
  --auto-compaction-retention=0 --snapshot-count=100000 --max-snapshots=5 --max-wals=5 \
  --quota-backend-bytes=0 --logger=zap --log-outputs=stdout --enable-v2=true
