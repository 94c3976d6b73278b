# The image of the operator, and of the nodes and managers of clusters that name none. `docker build -t pika:0.2.0 .`
# makes it; push it where your nodes find it, or load it into kind. A tag or digest is of the chart's version: give it anew at
# each upgrade, which keeps the old one otherwise, and the old operator with it.
image:
  repository: pika
  # "": the chart's appVersion.
  tag: ""
  # sha256:…; wins over the tag.
  digest: ""
  pullPolicy: IfNotPresent
# For the operator's pod alone: each PikaCluster names its own, of its own namespace, in its pod templates
# (docs/operations/install.md, "A private registry").
imagePullSecrets: []

# Image of nodes and managers of clusters that name none; "": the operator's own. It is of the chart's version, too: the
# operator takes it for that, and clusters keep what they came to (docs/operations/upgrade.md). Give it anew at each upgrade.
operandImage: ""
# Image of etcd of clusters that bring none; it has `etcd` on its PATH.
etcdImage: quay.io/coreos/etcd:v3.6.16

# More than one: one acts, the others wait for its Lease.
replicas: 1

# []: all namespaces, by a ClusterRole. Otherwise only these, by a Role in each of them, which must exist.
watchNamespaces: []
# How Services are called in this Kubernetes.
clusterDomain: cluster.local
logLevel: info

crds:
  # One release of a Kubernetes cluster installs the CustomResourceDefinitions. They stay when it is uninstalled, or when this
  # becomes false, and an older chart leaves newer ones as they are (not by Argo CD: docs/operations/install.md).
  install: true
  # An admission policy refuses to replace them by older ones, as `helm rollback` and an older install.yaml would.
  guard: true

rbac:
  # false: somebody else gives the service account its rights.
  create: true
  # Which Secrets of the watched namespaces the operator may use. `watch`: all, and it hears at once when one changes.
  # `get`: each that a cluster has or names, but it may not list them; a change is seen within 15 s. `named`: those of
  # secretNames alone: of a cluster c that is c-admin, c-secret, c-ca, c-tls-etcd, c-tls-manager, c-tls-node, c-tls-operator,
  # c-tls-clients where it has TLS for clients, and what its spec and its tables name, connectionSecret too;
  # where one is missing, the cluster's reason is Forbidden, with its name.
  secrets: watch
  secretNames: []
  # With watchNamespaces: one right beyond them, to patch PikaTables (a ClusterRole). When a watched namespace is deleted,
  # Kubernetes may delete the operator's Role there before the PikaTables; without this right those with deletionPolicy Delete
  # would keep the operator's finalizer, and the namespace would not end. false: delete these PikaTables first.
  namespaceDeletion: true
  # PikaClusters and PikaTables become part of Kubernetes' roles view, edit and admin.
  aggregateRoles: true

# Where the API server is so busy that it refuses service accounts (429): shares of its own for the operator, and its Lease
# before everything. Objects of the whole Kubernetes cluster.
flowControl:
  enabled: false
  # Of the API server's concurrency; that of Kubernetes' own controllers is 40, that of all service accounts together 100.
  concurrencyShares: 10

serviceAccount:
  create: true
  # "": the release's name, or `default` where none is created.
  name: ""
  annotations: {}

nameOverride: ""
fullnameOverride: ""

# Measured: 200 clusters take 210 MiB, 1,000 take 350 MiB. The heap gets 60 % of the limit.
resources:
  requests: {cpu: 50m, memory: 192Mi}
  limits: {memory: 512Mi}
podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
# {}: replicas keep off each other's nodes where they can.
affinity: {}
priorityClassName: ""

podDisruptionBudget:
  # Only made for more than one replica.
  enabled: true

networkPolicy:
  enabled: true
  # Who may read metrics: NetworkPolicy peers; []: everybody.
  metricsFrom: []
  # true: the operator reaches nothing but DNS, these ports of the API server and its clusters' managers.
  restrictEgress: false
  apiServerPorts: [443, 6443]

# These need the CustomResourceDefinitions of the Prometheus operator, or a Grafana that collects ConfigMaps.
monitoring:
  # Of the operator.
  serviceMonitor: {enabled: false, interval: 30s, labels: {}}
  # Of the nodes, managers and etcd of all clusters.
  podMonitor: {enabled: false, interval: 30s, labels: {}}
  # Alerts. Those of the operator need its serviceMonitor, those of clusters the podMonitor.
  prometheusRule: {enabled: false, labels: {}}
  dashboard: {enabled: false, labels: {grafana_dashboard: "1"}}
