cluster:
  # The name of the PikaCluster and its Service. Defaults to the release's name. A new name means a new, empty cluster.
  name: ""
  # Metadata of the PikaCluster itself. For its pods and volumes, use spec.inheritedMetadata.
  labels: {}
  annotations: {}
  # Any field of a PikaCluster's spec (`kubectl explain pikacluster.spec`). Unless etcd is external,
  # etcd.managed.storage.size defaults to 8Gi.
  spec:
    nodes:
      replicas: 3
      storage:
        size: 10Gi

# The tables, by the name that clients log in with. Each entry may have:
#   spec                  any field of a PikaTable's spec (`kubectl explain pikatable.spec`), except clusterRef and tableName
#   enabled               false omits the table. Defaults to true
#   name                  the name of the PikaTable. Defaults to <cluster>-<table>
#   labels, annotations   metadata of the PikaTable
tables:
  # The table of clients that send no user name. To leave it out, set enabled to false.
  # The operator generates its password, and puts the login into the Secret <cluster>-default-connection.
  default:
    spec:
      # One node leads all slots, so transactions and scripts can use any keys, as in one Redis.
      # Set Spread if the table outgrows that node.
      leaders: Together
      redisVersion: "7.4"
      # A write is on disk and on the followers before its reply. A cache can skip that wait:
      # replication: Asynchronous

# The pod of `helm test`. It takes imagePullSecrets, imagePullPolicy, nodeSelector and tolerations from
# cluster.spec.nodes.podTemplate.
test:
  # The Pika image. If cluster.spec.image is set, the test uses that instead.
  image:
    repository: pika
    # Defaults to the chart's appVersion.
    tag: ""
  # A Secret with tls.crt and tls.key. The test needs it if cluster.spec.tls.clientCertificates is set.
  clientCertificateSecret: ""
  # For example, for a service mesh or your own egress policy.
  podLabels: {}
  podAnnotations: {}
  # How long the test retries before it fails.
  timeoutSeconds: 90
