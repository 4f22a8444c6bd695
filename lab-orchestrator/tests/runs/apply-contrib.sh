#!/bin/sh
# Solves the drill K-02 as a runbook would. Then its API server must accept contrib's manifests.
set -eu
: "${KUBECONFIG:?the lab names its API server}"
manifests=$(dirname "$0")/../../../contrib/kubernetes.yaml

sed -i 's|path: /var/lib/etcd$|&-restored|' "$RAFTLAB_DESK/m1/etc/kubernetes/manifests/etcd.yaml"
until kubectl -n shop get configmap orders; do sleep 1; done

kubectl create -f - <<END
apiVersion: v1
kind: Namespace
metadata: {name: contrib, labels: {pod-security.kubernetes.io/warn: restricted}}
END
apply() { kubectl -n contrib apply --validate=strict --warnings-as-errors -f -; }
apply <"$manifests"
kubectl -n contrib get -f "$manifests"

# The same command finds an unknown field, and a pod with too many rights.
sed 's/podManagementPolicy/podPolicy/' "$manifests" | apply 2>&1 | grep 'unknown field'
sed 's/Escalation: false/Escalation: true/' "$manifests" | apply 2>&1 | grep 'violate PodSecurity'
