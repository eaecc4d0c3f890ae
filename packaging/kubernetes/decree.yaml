# Three nodes in three zones: docs/containers.md, "Kubernetes". They need the Secret "decree" with the key "password".
apiVersion: v1
kind: ConfigMap
metadata:
  name: decree
data:
  # With `listen`, a pod starts even if its own name does not resolve yet, or still has its former address.
  cluster.yaml: |
    cluster: decree
    nodes:
      decree-0:
        datacenter: zone-0
        peer: decree-0.decree-nodes:16379
        client: decree-0.decree-nodes:6379
        http: decree-0.decree-nodes:7201
        listen: 0.0.0.0
      decree-1:
        datacenter: zone-1
        peer: decree-1.decree-nodes:16379
        client: decree-1.decree-nodes:6379
        http: decree-1.decree-nodes:7201
        listen: 0.0.0.0
      decree-2:
        datacenter: zone-2
        peer: decree-2.decree-nodes:16379
        client: decree-2.decree-nodes:6379
        http: decree-2.decree-nodes:7201
        listen: 0.0.0.0
    shards:
      shard1: { keys: "*" }
    replace: automatic
    users: |
      user default on password-env=DECREE_PASSWORD ~* &* +@all
---
# For clients.
apiVersion: v1
kind: Service
metadata:
  name: decree
spec:
  selector: { app.kubernetes.io/name: decree }
  ports:
    - { name: client, port: 6379 }
    - { name: http, port: 7201 }
---
# Gives each pod its name.
apiVersion: v1
kind: Service
metadata:
  name: decree-nodes
spec:
  clusterIP: None
  # A pod gets ready only after the others have reached it.
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: decree }
  ports:
    - { name: peer-tcp, port: 16379, protocol: TCP }
    - { name: peer-udp, port: 16379, protocol: UDP }
---
# The peer port asks for no password, so only the nodes may reach it.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: decree
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: decree }
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: { app.kubernetes.io/name: decree }
      ports:
        - { port: 16379, protocol: TCP }
        - { port: 16379, protocol: UDP }
    - ports:
        - { port: 6379, protocol: TCP }
        - { port: 7201, protocol: TCP }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: decree
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: decree }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: decree
spec:
  serviceName: decree-nodes
  replicas: 3
  # No pod gets ready alone. Updates still go one by one.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app.kubernetes.io/name: decree }
  template:
    metadata:
      labels: { app.kubernetes.io/name: decree }
    spec:
      automountServiceAccountToken: false
      # The Service "decree" would add variables such as DECREE_PORT.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        # This one is strict, because a volume stays in the zone of its pod's first start.
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: { app.kubernetes.io/name: decree }
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: decree }
      containers:
        - name: decree
          image: localhost/decree:0.8.0
          args: [serve]
          env:
            - { name: DECREE_CONFIG, value: /etc/decree/cluster.yaml }
            - { name: DECREE_LOG_FORMAT, value: json }
            # The default follows the machine's cores, not the pod's request.
            - { name: DECREE_EVENT_LOOPS, value: "1" }
            - name: DECREE_NODE
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - name: DECREE_PASSWORD
              valueFrom:
                secretKeyRef: { name: decree, key: password }
          ports:
            - { name: client, containerPort: 6379 }
            - { name: http, containerPort: 7201 }
            - { name: peer-tcp, containerPort: 16379, protocol: TCP }
            - { name: peer-udp, containerPort: 16379, protocol: UDP }
          # The port opens after the files. The first start of a new release may rewrite them, and gets an hour.
          startupProbe:
            httpGet: { path: /health, port: http }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 1800
          livenessProbe:
            httpGet: { path: /health, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 12
          # Not /ready: that fails on all pods if one shard is lost, and passes on a pod that has no vote.
          readinessProbe:
            httpGet: { path: /in-service, port: http }
            periodSeconds: 2
            timeoutSeconds: 5
            successThreshold: 2
            failureThreshold: 3
          lifecycle:
            # New connections still arrive until all machines have taken the pod out of the Service.
            preStop:
              exec: { command: [sleep, "3"] }
          resources:
            requests: { cpu: 500m, memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/decree }
            - { name: config, mountPath: /etc/decree, readOnly: true }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: config
          configMap: { name: decree }
        # For decree sql and other commands that you run in the pod.
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
