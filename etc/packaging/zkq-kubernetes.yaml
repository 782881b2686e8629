# SPDX-License-Identifier: Apache-2.0
# A zkq cluster on Kubernetes. Set ZKQ_ZK and the image, and create the Secret zkq-keys; see zkq-kubernetes(7).
apiVersion: v1
kind: ConfigMap
metadata: {name: zkq}
data:
  ZKQ_ZK: zk-0.zk:2181,zk-1.zk:2181,zk-2.zk:2181
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: zkq-dispatcher}
spec:
  replicas: 2
  selector:
    matchLabels: {app: zkq-dispatcher}
  template:
    metadata:
      labels: {app: zkq-dispatcher}
    spec:
      automountServiceAccountToken: false
      topologySpreadConstraints:
      - topologyKey: kubernetes.io/hostname
        maxSkew: 1
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels: {app: zkq-dispatcher}
      securityContext:
        runAsNonRoot: true
        runAsUser: 60901
        runAsGroup: 60901
        fsGroup: 60901
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: dispatcher
        image: registry.example.org/zkq
        args: [zkq-dispatcher, "--http-address=0.0.0.0:9798"]
        envFrom:
        - configMapRef: {name: zkq}
        resources:
          requests: {cpu: 500m, memory: 512Mi}
        securityContext:
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
        readinessProbe:
          httpGet: {path: /readyz, port: 9798}
        volumeMounts:
        - {name: keys, mountPath: /etc/zkq/keys}
      volumes:
      - name: keys
        secret:
          secretName: zkq-keys
          defaultMode: 0440
          items: [{key: admin, path: admin}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: zkq-store}
spec:
  # Each replica would get a volume of its own. Several instances need a bucket; see zkq-store(8).
  replicas: 1
  serviceName: zkq-store
  selector:
    matchLabels: {app: zkq-store}
  template:
    metadata:
      labels: {app: zkq-store}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 60902
        runAsGroup: 60902
        fsGroup: 60902
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: store
        image: registry.example.org/zkq
        args: [zkq-store, "--http-address=0.0.0.0:9796"]
        envFrom:
        - configMapRef: {name: zkq}
        resources:
          requests: {cpu: 250m, memory: 256Mi}
        securityContext:
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
        readinessProbe:
          httpGet: {path: /readyz, port: 9796}
        volumeMounts:
        - {name: keys, mountPath: /etc/zkq/keys}
        - {name: files, mountPath: /var/lib/zkq-store}
      volumes:
      - name: keys
        secret:
          secretName: zkq-keys
          defaultMode: 0440
          items: [{key: store, path: store}]
  volumeClaimTemplates:
  - metadata: {name: files}
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests: {storage: 100Gi}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: zkq-worker}
spec:
  replicas: 2
  selector:
    matchLabels: {app: zkq-worker}
  template:
    metadata:
      labels: {app: zkq-worker}
    spec:
      automountServiceAccountToken: false
      # Longer than --drain-deadline, so that the worker can stop its tasks and upload their output.
      terminationGracePeriodSeconds: 3600
      # The worker is root so that it can run tasks as another user, who cannot read the access key.
      securityContext:
        runAsUser: 0
        runAsGroup: 0
        seccompProfile: {type: RuntimeDefault}
      # An emptyDir has mode 0777, which would let tasks replace the worker's files.
      initContainers:
      - name: protect-state
        image: registry.example.org/zkq
        args: [chmod, go-w, /var/lib/zkq-worker]
        volumeMounts:
        - {name: state, mountPath: /var/lib/zkq-worker}
      containers:
      - name: worker
        image: registry.example.org/zkq
        args: [zkq-worker, --user=zkq-task, --drain-deadline=55m, "--http-address=0.0.0.0:9797"]
        envFrom:
        - configMapRef: {name: zkq}
        resources:
          limits: {cpu: "4", memory: 8Gi}
        securityContext:
          allowPrivilegeEscalation: false
        readinessProbe:
          httpGet: {path: /readyz, port: 9797}
        volumeMounts:
        - {name: keys, mountPath: /etc/zkq/keys}
        - {name: state, mountPath: /var/lib/zkq-worker}
      volumes:
      - name: keys
        secret:
          secretName: zkq-keys
          defaultMode: 0440
          items: [{key: worker, path: worker}]
      - name: state
        emptyDir: {}
