# See docs/operate/kubernetes.md. No value is secret: the chart only refers to Secrets.

# The prefix of all object names, and of the members' names; empty: the release's name. It cannot change later.
fullnameOverride: ""
clusterDomain: cluster.local
# The address families of the Services, such as [IPv6] or [IPv4, IPv6]; empty: the cluster's first one.
# The nodes reach each other by the first entry, which Kubernetes does not let you change later.
ipFamilies: []

image:
  # Required: the repository to which you pushed Baton's image.
  repository: ""
  # Empty: the chart's appVersion.
  tag: ""
  # Such as sha256:…; it takes precedence over the tag.
  digest: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# Objects that exist before the installation. contrib/helm/secrets.sh creates the first three.
existing:
  # A ConfigMap with genesis.json, evnode.yaml and, for Ethereum, eth-genesis.json; empty: NAME-chain.
  chain: ""
  # A Secret with signer.json and passphrase, or with an external signer's signer.pub; empty: NAME-key.
  # After a key is added or retired, secrets.sh prints a new name.
  key: ""
  # A Secret with ca.crt, tls.crt and tls.key. The certificate names every member; empty: NAME-tls.
  tls: ""
  # A Secret with the DA node's bearer token under the key `token`; empty: no token.
  daToken: ""
  # A Secret with `passphrase` and a Celestia account POD.json for each member, from contrib/helm/accounts.sh. The members
  # then sign their own transactions, and need settings.da.tx_signer.grpc_address; empty: the DA node signs.
  daAccounts: ""
  # A Secret with the token of that gRPC endpoint under the key `token`; empty: no token.
  daGrpcToken: ""

# Settings of docs/reference/config.md for all nodes. They override the chain's evnode.yaml.
# `da.address` is required. A secret, or an address with a user, path or query, must come from a Secret:
#   da: { address: { secretKeyRef: { name: SECRET, key: KEY } } }
settings:
  raft:
    # Safe on any network. `baton cluster timing` proposes a faster one.
    heartbeat_timeout: 2s

# The holders of the control API's roles, such as { alice: amender, bob: amender }: docs/operate/control-api.md.
# With any, the members serve it on port 7332. A change restarts them one at a time.
operators: {}

# The container's port for clients: Ethereum's JSON-RPC, or the HTTP API of another engine.
# From 1024, except 5001, 7331 and 7676.
apiPort: 8545

members:
  # 3, 5 or 7; 2 with a Lease. New members must be promoted, and old ones removed before they are scaled away.
  replicas: 3
  # required: one member per topologyKey. preferred: members may share one, and then fail together.
  antiAffinity: required
  topologyKey: kubernetes.io/hostname
  # Maximum time for which a terminating member keeps running because the others could not continue without it.
  stopWaitSeconds: 120
  disruptionBudget: true
  # The Service for wallets.
  service:
    type: ClusterIP
    port: 8545
    annotations: {}
    # With LoadBalancer or NodePort. Local keeps the clients' addresses, to which the rate limits apply.
    externalTrafficPolicy: Local
    loadBalancerSourceRanges: []
  # Kubernetes refuses changes to this after the installation. To grow a volume, edit its claim.
  storage:
    size: 100Gi
    # Empty: the default class.
    className: ""
  # Settings of the members only.
  settings: {}
  # The store sizes its cache by the memory limit, or else by the request.
  resources:
    requests: { cpu: 500m, memory: 2Gi }
  nodeSelector: {}
  tolerations: []
  topologySpreadConstraints: []
  priorityClassName: ""
  podAnnotations: {}
  podLabels: {}
  # Overrides for the pod of the Job before an upgrade, which by default opts out of service meshes.
  checkAnnotations: {}
  checkLabels: {}
  # For a cloud identity that may use a KMS key: docs/operate/signers.md.
  serviceAccountAnnotations: {}
  # For an external engine or signer, or further files and variables.
  # A container with `restartPolicy: Always` starts before the node and ends after it (Kubernetes 1.29).
  extraContainers: []
  extraVolumes: []
  extraVolumeMounts: []
  extraEnv: []

# A Lease as the third vote of two members: docs/operate/two-machines.md.
lease:
  enabled: false

# Nodes without key and vote, behind the Service NAME-full. See `members` for the meaning of the keys.
fullNodes:
  replicas: 0
  # Replaces image.tag and image.digest, to upgrade full nodes after the members.
  imageTag: ""
  antiAffinity: preferred
  topologyKey: kubernetes.io/hostname
  disruptionBudget: true
  service:
    type: ClusterIP
    port: 8545
    annotations: {}
    externalTrafficPolicy: Local
    loadBalancerSourceRanges: []
  storage:
    size: 100Gi
    className: ""
  settings: {}
  resources:
    requests: { cpu: 500m, memory: 2Gi }
  nodeSelector: {}
  tolerations: []
  topologySpreadConstraints: []
  priorityClassName: ""
  podAnnotations: {}
  podLabels: {}
  extraContainers: []
  extraVolumes: []
  extraVolumeMounts: []
  extraEnv: []

# Closes port 7331, which has no login, to other pods. The node's other ports stay open. A port of a sidecar or a
# service mesh needs a policy of your own.
networkPolicy:
  enabled: true
  # The peers that may reach port 7331, as in a NetworkPolicy's `from`.
  # Empty: with serviceMonitor.enabled, the pods with the label app.kubernetes.io/name=prometheus; otherwise none.
  monitors: []

# Needs the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 15s
  # The labels by which your Prometheus selects ServiceMonitors.
  labels: {}

# These satisfy the Pod Security Standard `restricted`.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
