# A cluster of agents: three pods that find each other through a headless service. First create the secrets:
#
#   kubectl create secret generic tidings-key --from-literal=key="$(openssl rand -hex 32)"
#   kubectl create secret generic tidings-http-token --from-literal=token="$(openssl rand -hex 32)"
#   kubectl create secret generic tidings-read-token --from-literal=read-token="$(openssl rand -hex 32)"
#
# There is no published image: set `image` below to your own, with the binary at /usr/local/bin/tidings.
apiVersion: v1
kind: Service
metadata:
  name: tidings
  labels: {app.kubernetes.io/name: tidings}
spec:
  # Headless: its name resolves to all pods, so one seed is enough.
  clusterIP: None
  # Pods must resolve before they are ready, or the first ones never find each other.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: tidings}
  ports:
    - {name: gossip, port: 7000, targetPort: gossip}
---
# The HTTP API of any one agent, for clients that query the cluster. Give them the read-only token.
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
    # Keep the key behind Istio or Linkerd: their mTLS does not cover UDP. See "Opting out" in SECURITY.md.
    # The lifetime of the service's DNS records is 30 s by default.
    resolve_interval = "30s"

    [limits]
    # The limit for all other members' key-values, in bytes. It must fit in the container's memory.
    max_state_bytes = 67108864

    [http]
    # The kubelet's probes come from outside the pod.
    listen = "0.0.0.0:8000"
    token_file = "/etc/tidings-token/token"
    # For Prometheus, and all programs that only read.
    read_token_file = "/etc/tidings-read-token/read-token"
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
  # The pods can start in any order.
  podManagementPolicy: Parallel
  # A rollout replaces the next pod once the previous one has been ready for this long. Kubernetes before 1.34
  # ignores this for a Parallel set, and goes on as soon as the pod is ready.
  minReadySeconds: 15
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels: {app.kubernetes.io/name: tidings}
  template:
    metadata:
      labels: {app.kubernetes.io/name: tidings}
    spec:
      # On SIGTERM, the agent takes up to 5 s to leave, 5 s for open exchanges and 1 s for HTTP. It needs no preStop hook.
      terminationGracePeriodSeconds: 20
      automountServiceAccountToken: false
      # Otherwise Kubernetes sets variables like TIDINGS_HTTP_PORT, which look like misspelt settings to the agent.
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
            # The name is stable, so a restarted pod is the same member with a new generation.
            - --name=$(POD_NAME)
            # With IPv6 pods: --advertise=[$(POD_IP)]:7000, and [::] as the address to listen on.
            - --advertise=$(POD_IP):7000
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - {name: STATE_DIRECTORY, value: /var/lib/tidings}
            # For the commands that `kubectl exec` runs.
            - {name: TIDINGS_HTTP_TOKEN_FILE, value: /etc/tidings-token/token}
          ports:
            - {name: gossip, containerPort: 7000}
            - {name: gossip-udp, containerPort: 7000, protocol: UDP}
            - {name: http, containerPort: 8000}
          # Neither path needs a token. /healthz returns 200 while the agent gossips, and 503 once it is leaving.
          # /readyz returns 200 once the agent has reached its cluster, so a rollout with a wrong cluster_id or
          # CA stops at its first pod.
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
            - {name: state, mountPath: /var/lib/tidings}
            - {name: config, mountPath: /etc/tidings, readOnly: true}
            - {name: key, mountPath: /etc/tidings-key, readOnly: true}
            - {name: token, mountPath: /etc/tidings-token, readOnly: true}
            - {name: read-token, mountPath: /etc/tidings-read-token, readOnly: true}
      volumes:
        - name: config
          configMap: {name: tidings}
        # 288 is mode 0440. YAML parsers disagree about octal numbers.
        - name: key
          secret: {secretName: tidings-key, defaultMode: 288}
        - name: token
          secret: {secretName: tidings-http-token, defaultMode: 288}
        - name: read-token
          secret: {secretName: tidings-read-token, defaultMode: 288}
  # For the agent's data directory, from the default storage class. An emptyDir would lose it with the pod.
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: state}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 1Gi}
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
# Only members need the gossip port. Add programs that are members themselves to `from`, and give them the key.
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
