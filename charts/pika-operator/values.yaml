# The image of the operator. Clusters that name no image use it too. Build it with `docker build -t pika:0.9.0 .`, then push
# it to a registry or load it into kind. If you set a tag or digest, set it again at each upgrade, or the old operator stays.
image:
  repository: pika
  # Defaults to the chart's appVersion.
  tag: ""
  # sha256:…. It overrides the tag.
  digest: ""
  pullPolicy: IfNotPresent
# Pull Secrets for the operator's pods only. A PikaCluster names its own in its pod templates
# (docs/operations/install.md, "A private registry").
imagePullSecrets: []

# The image of nodes and managers in clusters that name none. Defaults to the operator's image. It must have the chart's
# version, so set it again at each upgrade. Existing clusters keep their image (docs/operations/upgrade.md).
operandImage: ""
# The image of managed etcd in clusters that name none. It must have `etcd` on its PATH.
etcdImage: quay.io/coreos/etcd:v3.6.16

# One replica is active. If it or its machine fails, a standby takes over the Lease in about 15 s.
replicas: 2

# The namespaces to watch. They must exist, and each gets a Role. If empty, the operator watches all with a ClusterRole.
watchNamespaces: []
# The DNS domain of Services.
clusterDomain: cluster.local
logLevel: info
# More flags for `pika operator`, such as ["--lease-namespace=locks"]. They come last and override the chart's flags.
extraArgs: []
# More environment variables for the operator, as in a container. NODE_OPTIONS replaces the chart's heap limit.
env: []

# Set to true on OpenShift. The pods of the operator and of all clusters then have no runAsUser, runAsGroup or fsGroup,
# and the platform must assign them. With false they run as 65532.
omitUserIds: false
# Fields for the security context of the operator's pods. Each replaces the default field of the same name.
# Defaults: runAsNonRoot, user and group 65532, seccomp profile RuntimeDefault.
podSecurityContext: {}
# The same for the operator's container. Defaults: no privilege escalation, read-only root, all capabilities dropped.
securityContext: {}

crds:
  # Installs the CRDs. Only one release in a Kubernetes cluster may do so. The CRDs are never deleted, and an older chart
  # leaves newer CRDs in place (for Argo CD, see docs/operations/upgrade.md).
  install: true
  # Installs admission policies that refuse to downgrade the CRDs or the operator, as `helm rollback` or an older
  # install.yaml would. docs/operations/upgrade.md explains how to downgrade on purpose.
  guard: true

rbac:
  # Set to false to create the operator's roles yourself.
  create: true
  # Which Secrets in the watched namespaces the operator may use:
  #   watch  all. It sees a change at once.
  #   get    all, but it may not list them. It sees a change within 15 s.
  #   named  only those in secretNames. A cluster named c needs c-admin, c-secret, c-ca, c-tls-etcd, c-tls-manager,
  #          c-tls-node, c-tls-operator and, unless its TLS mode is Disabled, c-tls-clients. The certificate that the operator
  #          issues by default needs c.tls-ca and c-tls-generated. Add c-tls-issued for tls.certManager, each
  #          connectionSecret, and every Secret that a spec names. If one is not listed, the resource reports Forbidden with its name.
  #          A table t with a generated password needs c.t.password and <PikaTable>-connection.
  #          Add c-read-only-token for viewerRoles. Without it, the cluster works and has no such token.
  # For a Secret of deliverTo that these rights do not cover, its team grants a Role (docs/operations/teams.md).
  secrets: watch
  secretNames: []
  # With watchNamespaces, adds a ClusterRole that allows patching PikaTables. When a watched namespace is deleted, the
  # operator's Role there may go first. Without this ClusterRole, PikaTables with deletionPolicy Delete would then keep their
  # finalizer and block the deletion. If you set this to false, delete those PikaTables before their namespace.
  namespaceDeletion: true
  # Lets the operator get Nodes (a ClusterRole), so that it can spread replicas over the zones in their label
  # topology.kubernetes.io/zone. Without it, replicas are still kept on different machines. auto: true unless watchNamespaces is set.
  readNodes: auto
  # For spec.failover.replaceAfterSeconds: lets the operator list Nodes, and get and patch PersistentVolumes (a ClusterRole), so that
  # it can replace a local volume whose machine is gone. It needs readNodes. These rights cover the volumes of all namespaces.
  # They are used for every cluster that does not set that field to 0.
  replaceVolumes: false
  # Lets the operator manage cert-manager Certificates, for spec.tls.certManager. cert-manager need not be installed.
  # auto: true unless watchNamespaces is set or secrets is named.
  certManager: auto
  # Lets the operator manage ServiceMonitors and PrometheusRules, for spec.monitoring. The Prometheus operator need not be
  # installed. auto: true unless watchNamespaces is set or secrets is named.
  monitoring: auto
  # Adds the Pika resources to the roles view, edit and admin, and lets Service Binding controllers read PikaTables.
  # Also creates an unbound role for users of kubectl pika.
  aggregateRoles: true
  # Clusters that get an unbound Role <cluster>-viewer, each as namespace/cluster. It allows the commands of kubectl pika
  # that only read, and no change. The namespace must exist.
  viewerRoles: []

# For an API server that throttles service accounts (429). Gives the operator its own priority level, and serves its Lease
# first. These objects are cluster-scoped.
flowControl:
  enabled: false
  # For comparison, Kubernetes' own controllers have 40 shares, and all service accounts together have 100.
  concurrencyShares: 10

serviceAccount:
  create: true
  # Defaults to the release's full name, or to `default` if create is false.
  name: ""
  annotations: {}

nameOverride: ""
fullnameOverride: ""

# The operator uses 210 MiB for 200 clusters and 350 MiB for 1,000. The heap gets 60 % of the limit.
# Helm raises a CPU request of 100m if a LimitRange demands it, unless rbac.create is false. `helm template` cannot.
resources:
  requests: {cpu: 100m, memory: 192Mi}
  limits: {memory: 512Mi}
podLabels: {}
podAnnotations: {}
nodeSelector: {}
# The chart adds tolerations of 5 s for not-ready and unreachable machines, unless this list covers those taints.
tolerations: []
# If empty, the replicas prefer different machines.
affinity: {}
priorityClassName: ""

podDisruptionBudget:
  # Applies only with more than one replica.
  enabled: true

networkPolicy:
  enabled: true
  # NetworkPolicy peers that may read the metrics. If empty, everybody may.
  metricsFrom: []
  # Limits the operator's egress to DNS, apiServerPorts and the managers of its clusters.
  restrictEgress: false
  apiServerPorts: [443, 6443]

# The monitors and alerts need the CRDs of the Prometheus operator. The dashboard needs a Grafana that loads ConfigMaps.
monitoring:
  # Scrapes the operator.
  serviceMonitor: {enabled: false, interval: 30s, labels: {}}
  # Scrapes the nodes, managers, etcd, archivers and replicators of all clusters.
  podMonitor: {enabled: false, interval: 30s, labels: {}}
  # Alerts. The operator's alerts need serviceMonitor, and the clusters' alerts need podMonitor or spec.monitoring.serviceMonitor.
  prometheusRule: {enabled: false, labels: {}}
  dashboard: {enabled: false, labels: {grafana_dashboard: "1"}}
  # With podMonitor and prometheusRule, the operator also creates a ServiceMonitor and a PrometheusRule in each cluster's
  # namespace. Use it if Prometheus confines them to their own namespace. It needs rbac.monitoring. auto: true on OpenShift.
  perCluster: auto
  # Where you have published the project's files, such as https://git.example.com/pika/blob/v0.3.0. The runbook_url of each
  # alert, also of spec.monitoring, is this URL and a path below docs/. If empty, it is only the path.
  runbookBaseUrl: ""
