apiVersion: v1
kind: Service
metadata:
  name: tidewire
  labels: {app.kubernetes.io/name: tidewire}
spec:
  selector: {app.kubernetes.io/name: tidewire}
  ports:
    - {name: http, port: 80, targetPort: http}
---
# The nodes keep nothing on disk, and find each other through the cluster engine.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: tidewire
  labels: {app.kubernetes.io/name: tidewire}
spec:
  replicas: 3
  # An old pod stops only once a new one is ready, so a rollout that cannot start changes nothing.
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  minReadySeconds: 5
  selector:
    matchLabels: {app.kubernetes.io/name: tidewire}
  template:
    metadata:
      labels: {app.kubernetes.io/name: tidewire}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # It covers preStop, timing.drain_window and the 4 s that a node may need after that.
      terminationGracePeriodSeconds: 45
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: tidewire}
      containers:
        - name: tidewire
          image: tidewire
          args: [serve, -c, /etc/tidewire/tidewire.yaml]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
          envFrom:
            - secretRef: {name: tidewire}
          ports:
            - {name: http, containerPort: 8080}
          # The Service stops sending clients here before the node sends its own away.
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
            timeoutSeconds: 3
          livenessProbe:
            exec: {command: [/tidewire, health, -c, /etc/tidewire/tidewire.yaml]}
            periodSeconds: 10
            timeoutSeconds: 5
          # It waits for its engine and database before it listens.
          startupProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 2
            failureThreshold: 150
          resources:
            requests: {cpu: 100m, memory: 128Mi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /etc/tidewire, readOnly: true}
      volumes:
        - name: config
          configMap: {name: tidewire}
---
# Draining a machine evicts one node at a time. A pod that is not ready does not block it.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: tidewire
  labels: {app.kubernetes.io/name: tidewire}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app.kubernetes.io/name: tidewire}
