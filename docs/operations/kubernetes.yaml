# A cluster of agents: three pods that find each other by a headless service. Before it, the key and the token:
#
#   kubectl create secret generic tidings-key --from-literal=key="$(openssl rand -hex 32)"
#   kubectl create secret generic tidings-http-token --from-literal=token="$(openssl rand -hex 32)"
#
# There is no published image: `image` below is to be one of yours, with the binary at /usr/local/bin/tidings.
apiVersion: v1
kind: Service
metadata:
  name: tidings
  labels: {app.kubernetes.io/name: tidings}
spec:
  # Headless: its name stands for all pods, so that one seed is enough.
  clusterIP: None
  # A pod has to be found before it is ready, or the first ones never find each other.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: tidings}
  ports:
    - {name: gossip, port: 7000, targetPort: gossip}
---
# Any one agent, for those who want to ask about the cluster.
apiVersion: v1
kind: Service
metadata:
  name: tidings-http
  labels: {app.kubernetes.io/name: tidings}
spec:
  selector: {app.kubernetes.io/name: tidings}
  ports:
    - {name: http, port: 8000, targetPort: http}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: tidings
  labels: {app.kubernetes.io/name: tidings}
data:
  agent.toml: |
    cluster_id = "production"
    listen = "0.0.0.0:7000"
    seeds = ["tidings:7000"]
    key_file = "/etc/tidings-key/key"
    # Keep the key behind Istio or Linkerd: their mTLS does not cover UDP. To rely on it alone, set transport = "tcp".
    # The lifetime of the service's DNS records is 30 s by default.
    resolve_interval = "30s"

    [limits]
    # Of all other members' key-values together, in bytes: what the container's memory has room for.
    max_state_bytes = 67108864

    [http]
    # The kubelet's probes come from outside of the pod.
    listen = "0.0.0.0:8000"
    token_file = "/etc/tidings-token/token"
    # `tidings views` shows how a cluster is split.
    announce = true

    [log]
    format = "json"
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: tidings
  labels: {app.kubernetes.io/name: tidings}
spec:
  replicas: 3
  serviceName: tidings
  # They need not wait for each other.
  podManagementPolicy: Parallel
  # In a rollout a pod is replaced when the one before it has gossiped for this long.
  minReadySeconds: 15
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels: {app.kubernetes.io/name: tidings}
  template:
    metadata:
      labels: {app.kubernetes.io/name: tidings}
    spec:
      # SIGTERM makes it leave: 5 s for the goodbye, 5 s for open exchanges, 1 s for HTTP. No preStop hook is needed.
      terminationGracePeriodSeconds: 20
      automountServiceAccountToken: false
      # Variables like TIDINGS_HTTP_PORT, which Kubernetes would set for the service above, are none of our settings.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: tidings}
      containers:
        - name: agent
          image: registry.example/tidings:0.1.0
          command: [/usr/local/bin/tidings]
          args:
            - agent
            - --config=/etc/tidings/agent.toml
            # The same at every start, so that a pod that comes back is the same member in a new generation.
            - --name=$(POD_NAME)
            # With IPv6 pods: --advertise=[$(POD_IP)]:7000, and [::] as the address to listen on.
            - --advertise=$(POD_IP):7000
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
          ports:
            - {name: gossip, containerPort: 7000}
            - {name: gossip-udp, containerPort: 7000, protocol: UDP}
            - {name: http, containerPort: 8000}
          # Both answer without a token. /healthz: 200 while the gossip loop runs, 503 from when the agent leaves. /readyz: 200
          # once it has reached its cluster, so that a rollout with a wrong cluster_id or authority stops at its first pod.
          startupProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 1
            failureThreshold: 30
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            # An agent that reaches its CPU limit gossips less, and says so. See "CPU limits" in docs/operations.md.
            limits: {cpu: 500m, memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /etc/tidings, readOnly: true}
            - {name: key, mountPath: /etc/tidings-key, readOnly: true}
            - {name: token, mountPath: /etc/tidings-token, readOnly: true}
      volumes:
        - name: config
          configMap: {name: tidings}
        # 0440, which programs that read YAML take for different numbers.
        - name: key
          secret: {secretName: tidings-key, defaultMode: 288}
        - name: token
          secret: {secretName: tidings-http-token, defaultMode: 288}
---
# Nodes are drained one at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: tidings
  labels: {app.kubernetes.io/name: tidings}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: tidings}
---
# Only members need the gossip port. Programs that are members themselves belong in its `from`, and need the key.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tidings
  labels: {app.kubernetes.io/name: tidings}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: tidings}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: tidings}
      ports:
        - {port: gossip}
        - {port: gossip-udp, protocol: UDP}
    - ports:
        - {port: http}
