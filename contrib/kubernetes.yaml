# A cluster of three members in Kubernetes, for applications that need etcd's API.
#
# Push the image of `cargo dist` to your registry, put its name below, and apply this file.
# Clients use http://raft-node:2379. All traffic is plaintext, so the network policy admits only pods
# with the label raft-node-client=true. Do not change `replicas`: a new member needs `member add`.
apiVersion: v1
kind: Service
metadata:
  name: raft-node-peers
spec:
  clusterIP: None
  # A member is ready only in a quorum, so the members must find each other before that.
  publishNotReadyAddresses: true
  selector: {app: raft-node}
  ports:
    - {name: client, port: 2379}
    - {name: peer, port: 2380}
---
apiVersion: v1
kind: Service
metadata:
  name: raft-node
spec:
  selector: {app: raft-node}
  ports:
    - {name: client, port: 2379}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: raft-node
spec:
  serviceName: raft-node-peers
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: raft-node}
  template:
    metadata:
      labels: {app: raft-node}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app: raft-node}
      containers:
        - name: raft-node
          image: raftlab:latest
          imagePullPolicy: IfNotPresent
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
          args:
            - --name=$(POD)
            - --data-dir=/var/lib/raft-node/data
            - --listen-client-urls=http://0.0.0.0:2379
            - --advertise-client-urls=http://$(POD).raft-node-peers.$(NAMESPACE).svc:2379
            - --listen-peer-urls=http://0.0.0.0:2380
            - --initial-advertise-peer-urls=http://$(POD).raft-node-peers.$(NAMESPACE).svc:2380
            - --initial-cluster=raft-node-0=http://raft-node-0.raft-node-peers.$(NAMESPACE).svc:2380,raft-node-1=http://raft-node-1.raft-node-peers.$(NAMESPACE).svc:2380,raft-node-2=http://raft-node-2.raft-node-peers.$(NAMESPACE).svc:2380
            - --initial-cluster-token=raft-node-$(NAMESPACE)
            - --auto-compaction-retention=1h
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
          # A large state takes time to load: up to ten minutes are allowed.
          startupProbe:
            httpGet: {path: /livez, port: client}
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /livez, port: client}
            timeoutSeconds: 10
          readinessProbe:
            httpGet: {path: /readyz, port: client}
            timeoutSeconds: 10
          resources:
            requests: {cpu: 200m, memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/raft-node}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 16Gi}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: raft-node
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: raft-node}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: raft-node
spec:
  podSelector:
    matchLabels: {app: raft-node}
  ingress:
    - from:
        - podSelector:
            matchLabels: {app: raft-node}
    - from:
        - podSelector:
            matchLabels: {raft-node-client: "true"}
      ports:
        - port: 2379
