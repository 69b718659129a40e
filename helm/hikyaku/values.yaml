# All values with their defaults. Use `config` for server settings that have no value here.

# Replaces the release name in object names and selectors, as each alias of a subchart needs. It cannot change after the installation.
instanceOverride: ""
# Prefix of all object names; defaults to instanceOverride or the release name, with `hikyaku-` before a number.
fullnameOverride: ""

# Labels of all objects and pods, but not of selectors, volume claims, extraObjects and the key backup. A change restarts the pods.
commonLabels: {}
# Annotations of the same objects and pods. Those of the chart and of more specific values take precedence.
commonAnnotations: {}

image:
  repository: hikyaku
  # Defaults to the chart's appVersion.
  tag: ""
  # Image digest (sha256:...); selects the image instead of the tag. If it is not of the chart's version, name its version in the tag.
  digest: ""
  pullPolicy: IfNotPresent
  # Names of image pull Secrets.
  pullSecrets: []

# Configuration keys for nodes and routers, as listed by `hikyaku server --print-config`, such as
#   limits.tenant_queues: 1000
config: {}

# Queues of the default tenant to create or update, with the attributes of `hikyaku apply`, such as
#   orders: {VisibilityTimeout: 60, Hikyaku.MaxInFlightPerGroup: 5, Hikyaku.Rate: 100/1}. Removing a queue here does not delete it.
queues: {}

# Topics of the default tenant to create or update, with their subscriptions by queue name or URL, such as
#   events: {subscriptions: {orders: {RawMessageDelivery: true}}}. Removing one here does not delete it.
topics: {}

# Event buses of the default tenant to create or update, with their rules and targets, such as
#   default: {rules: {paid: {EventPattern: {source: [shop]}, targets: {orders: {}}}}}. Removing one here does not delete it.
buses: {}

# Schedules of the default tenant to create or update, by NAME or GROUP/NAME, such as
#   hourly: {ScheduleExpression: rate(1 hour), Target: orders}. Removing one here does not delete it.
schedules: {}

# Lets pods authenticate with their service account; docs/web-identity.md lists the fields. Removing an issuer or role here deletes it.
webIdentity:
  # Declare the issuer `kubernetes`, for this cluster's service account tokens with the audience `hikyaku`.
  trustCluster: false
  # OpenID Connect issuers by name, such as
  #   github: {url: "https://token.actions.githubusercontent.com"}
  issuers: {}
  # IAM roles by tenant and name, such as
  #   default: {orders: {serviceAccounts: [shop/orders], consume: "orders*"}}
  roles: {}

# Nodes store the messages.
nodes:
  # Number of nodes: 1, 3, 5 or 7. On scale-in, the highest-numbered nodes are decommissioned before they stop.
  replicas: 3
  # Termination grace period: how long a deleted pod may keep running while a quorum needs it or its replicas move.
  scaleInSeconds: 604800
  # Read the zone from the host's labels, which requires a ClusterRole. Not needed on Kubernetes 1.35 and later.
  zoneFromHost: false
  resources:
    requests: {cpu: 250m, memory: 512Mi}
    limits: {cpu: "8", memory: 2Gi}
  storage:
    # Volume size per node; at least 1Gi.
    size: 20Gi
    # StorageClass; the cluster's default if empty.
    className: ""
    # Volume retention policy on uninstall: Retain or Delete.
    whenDeleted: Retain
    # Volume retention policy on scale-in, applied once the node is decommissioned: Retain or Delete.
    whenScaled: Retain
  # required: never run two nodes on one host; preferred: share a host only if there are too few.
  antiAffinity: required
  # RollingUpdate or OnDelete. Pods with an ordinal below updatePartition are not updated.
  updateStrategy: RollingUpdate
  updatePartition: 0
  minReadySeconds: 10
  # Before an upgrade, run a hook that waits until the nodes of early releases can stop without costing a quorum. If null, it runs when Helm finds such nodes;
  # true also runs it where the chart cannot look for them, as with Argo CD.
  checkUpgrade: null
  # Startup probe timeout: how long a node may take to load its volume before it is restarted.
  startupSeconds: 1800
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  podAnnotations: {}
  podLabels: {}
  # Merged into the pod spec, such as {serviceAccountName: queues}. Lists replace those of the chart.
  podSpec: {}

# Routers are stateless. They accept client requests and forward them to the nodes.
routers:
  # If false, clients connect directly to the nodes.
  enabled: true
  replicas: 2
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {cpu: "4", memory: 1Gi}
  autoscaling:
    enabled: false
    maxReplicas: 10
    # Target CPU utilization, as a percentage of the CPU request.
    cpuPercent: 80
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  podAnnotations: {}
  podLabels: {}
  podSpec: {}

# The controller maintains generated Secrets, IAM roles and the volumes of removed nodes. These values also apply to Jobs and the test.
controller:
  # If empty, requests of 50m and 64Mi, and limits of 1 CPU and 256Mi.
  resources: {}
  podAnnotations: {}
  podLabels: {}
  # Fields to set in the pod spec; nodeSelector and tolerations default to those of the nodes.
  podSpec: {}

rbac:
  # If false, an administrator must create the roles and bindings in templates/rbac.yaml.
  create: true
  # With `create: false`: whether those roles include the rules for rotating the peer certificate.
  allowsRotation: false

# The Service for SQS clients.
service:
  type: ClusterIP
  port: 9324
  # For the types NodePort and LoadBalancer; assigned by Kubernetes if null.
  nodePort: null
  # SingleStack, PreferDualStack or RequireDualStack; the cluster's default if empty.
  ipFamilyPolicy: ""
  # IP families in order of preference, such as [IPv6, IPv4].
  ipFamilies: []
  # For the type LoadBalancer: the CIDR ranges that may connect; all if empty.
  loadBalancerSourceRanges: []
  annotations: {}

ingress:
  enabled: false
  className: ""
  host: ""
  # Secret with the host's certificate; TLS is disabled if empty.
  tlsSecret: ""
  annotations: {}

# A Gateway API HTTPRoute.
httpRoute:
  enabled: false
  hostnames: []
  # Gateways to attach to, such as [{name: GATEWAY, namespace: NAMESPACE}].
  parentRefs: []
  # Request timeout. Long polls take 20 s, and Envoy's default is 15 s. Leave empty before Gateway API 1.2, which lacks this field.
  timeout: 60s

auth:
  # Id of the initial access key, the root of tenant 000000000000.
  accessKeyId: AKIDHIKYAKU
  # Existing Secret with its AWS_SECRET_ACCESS_KEY, at least 32 bytes. Generated if empty.
  accessKeySecret: ""
  # Existing Secret with sealing.key (openssl rand -hex 64), which protects messages and the keys from `hikyaku key create`.
  # Generated if empty.
  sealingKeySecret: ""

admin:
  # Existing Secret with token (admin access) and metrics-token (Prometheus), at least 32 bytes each. Generated if empty.
  tokenSecret: ""
  # The Service NAME-admin, for the admin API and the console. Allow its clients in networkPolicy.admin.
  service:
    enabled: true
    annotations: {}
  # An Ingress for that Service. The ingress controller must use HTTPS to reach it.
  ingress:
    enabled: false
    className: ""
    host: ""
    # Secret with the host's certificate; the ingress controller's default certificate if empty.
    tlsSecret: ""
    annotations: {}

# Traffic between nodes always uses TLS. Each certificate comes from a Secret or cert-manager, or is generated
# once, valid for ten years. Renewed certificates are reloaded without a restart.
tls:
  # Existing Secret with tls.crt, tls.key and ca.crt for the peer and admin ports; docs/kubernetes.md lists the required names.
  peersSecret: ""
  clients:
    # Require TLS on the client port.
    enabled: false
    # Existing Secret with tls.crt and tls.key.
    secret: ""
    # DNS names for the certificate, in addition to those of the Service.
    extraNames: []
    # With cert-manager: a separate issuer for this certificate, such as {name: ISSUER, kind: ClusterIssuer}. That of the peer certificate if empty.
    issuerRef: {}
  certManager:
    enabled: false
    # Issuer of the peer certificate, such as {name: ISSUER, kind: ClusterIssuer}. If empty, a CA is created for the release.
    issuerRef: {}

# Encryption of messages at rest, with a data key per tenant.
encryption:
  # Encrypt from the start in a new cluster. In an existing one, run `hikyaku encryption enable`.
  onBootstrap: true
  # The Transit engine of Vault or OpenBao, to wrap data keys with instead of the sealing key.
  transit:
    # Server URL, https://HOST[:PORT]. Transit is disabled if empty.
    address: ""
    # Existing Secret with token. A changed token is used without a restart.
    tokenSecret: ""
    # Existing Secret with ca.crt, if the server has a private CA.
    caSecret: ""
    # Mount path of the engine.
    mount: transit
    # A tenant's key is named by this prefix and the tenant's id.
    keyPrefix: hikyaku-
    # Vault namespace, if any.
    namespace: ""

# A CronJob that runs `hikyaku backup create` and then `prune`, to either s3.url or volumeClaim.
backup:
  enabled: false
  # SHA-256 of the exported sealing key file; each Job checks it. Required unless auth.sealingKeySecret is set.
  sealingKeyChecksum: ""
  schedule: "17 * * * *"
  # Schedule of `hikyaku backup verify`, which reads the whole latest backup. Verification is disabled if empty.
  verifySchedule: "32 3 * * *"
  # Time zone of the schedules, such as Europe/Berlin; that of the control plane if empty.
  timeZone: ""
  # Age of the last successful backup at which HikyakuBackupTooOld fires. Keep it above the schedule's interval.
  maxAgeSeconds: 10800
  # Time after which a backup or verification Job is stopped.
  timeoutSeconds: 21600
  # Number of backups to keep.
  keep: 24
  # Also keep all backups younger than this, such as 7d.
  keepWithin: ""
  # Maximum rate of reading from the cluster; 0 for no limit.
  mebibytesPerSecond: 16
  s3:
    # Location, s3://BUCKET/PREFIX.
    url: ""
    region: ""
    # URL of an S3-compatible store; Amazon S3 if empty.
    endpoint: ""
    # Existing Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Leave empty for web identity.
    credentialsSecret: ""
    # Existing Secret with ca.crt, if the store has a private CA.
    caSecret: ""
  # Existing PersistentVolumeClaim to store the backups in.
  volumeClaim: ""
  # Annotations of the Jobs' service account, such as eks.amazonaws.com/role-arn for web identity.
  serviceAccountAnnotations: {}
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {cpu: "2", memory: 2Gi}
  # Fields to set in the pod spec, after those of controller.podSpec.
  podSpec: {}
  restore:
    # Run a Job that restores from the location. Meanwhile no backups are taken, and `queues`, `topics`, `buses`, `schedules` and `webIdentity` are not applied.
    enabled: false
    # Flags for `hikyaku backup restore`, such as [--backup=ID].
    args: []

networkPolicy:
  enabled: true
  # Sources allowed to reach the client port, as NetworkPolicy `from` entries; all if empty.
  clients: []
  # Sources allowed to scrape queue metrics on the admin port, as NetworkPolicy `from` entries.
  monitoring: []
  # Sources allowed to use the admin API and the console, as NetworkPolicy `from` entries.
  admin: []
  # Egress rules that let nodes and the controller reach the Kubernetes API. If empty, ports 443, 6443, 8443 and 16443 at any address.
  apiServer: []
  # Egress rules that let the pods reach the endpoints of HTTP and HTTPS subscriptions, such as [{ports: [{port: 443}]}].
  webhooks: []
  # Egress rules that let backup and restore Jobs reach S3. If empty, port 443 and that of backup.s3.endpoint at any address.
  backup: []
  # Egress rules that let the pods reach Transit. If empty, the port of encryption.transit.address at any address.
  transit: []
  # Egress rules that let the pods fetch the keys of issuers. If empty, the ports of webIdentity.issuers at any address.
  issuers: []
  # Further egress rules for all pods, such as those that an extra container needs.
  extraEgress: []

# Objects for the Prometheus Operator and the Grafana sidecar.
monitoring:
  podMonitor: false
  rules: false
  dashboards: false
  # Labels added to these objects, to match your selectors.
  labels: {}

# Request tracing.
traces:
  # OTLP/gRPC collector, http[s]://HOST:PORT; the network policy opens this port. Tracing is disabled if empty.
  endpoint: ""
  # Fraction of requests to trace, from 0 to 1. A client's sampling decision takes precedence.
  sampleRatio: 1

# Omit runAsUser, runAsGroup and fsGroup, for a platform that assigns them, such as OpenShift.
assignedUser: false

# Security context of all pods.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  # OnRootMismatch would skip files written under a different runAsUser.
  fsGroupChangePolicy: Always
  seccompProfile: {type: RuntimeDefault}

# The extra* values extend the node and router pods; extraObjects adds manifests. They are rendered as templates.
extraEnv: []
extraArgs: []
extraVolumes: []
extraVolumeMounts: []
# Containers beside the server. They must exit on SIGTERM, or a node's pod takes nodes.scaleInSeconds to stop.
extraContainers: []
# Init containers. With `restartPolicy: Always` (Kubernetes 1.29), one runs until the server has stopped, also during a scale-in.
extraInitContainers: []
extraObjects: []
