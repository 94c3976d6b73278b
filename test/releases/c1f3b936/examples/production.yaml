# A production cluster. Pods of the same role run on different machines, memory is reserved, clients use TLS and passwords,
# only two namespaces may connect, and the volumes outlive the PikaCluster. All tables are backed up to S3.
# It needs one machine for each of its six nodes, a bucket, and a certificate with the names of docs/operations/security.md#tls-for-clients.
#   kubectl create secret generic main-certificate -n production --from-file=tls.crt --from-file=tls.key --from-file=ca.crt
#   kubectl create secret generic default-password -n production --from-literal=password="$(openssl rand -hex 24)"
#   kubectl create secret generic orders-password -n production --from-literal=password="$(openssl rand -hex 24)"
#   kubectl create secret generic ledger-password -n production --from-literal=password="$(openssl rand -hex 24)"
#   kubectl create secret generic backup-credentials -n production --from-literal=AWS_ACCESS_KEY_ID=… --from-literal=AWS_SECRET_ACCESS_KEY=…
#   kubectl apply -n production -f examples/production.yaml
apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata:
  name: main
spec:
  # When you raise the version, also set featureLevel to status.featureLevel, so that you can go back: docs/operations/upgrade.md.
  version: 0.8.0
  tls:
    mode: Required
    # With cert-manager, replace this by certManager: {issuerRef: {name: …}}.
    secretRef: {name: main-certificate}
  nodes:
    replicas: 6
    storage:
      size: 200Gi
      # Choose a class with allowVolumeExpansion: true and volumeBindingMode: WaitForFirstConsumer.
      # It also needs reclaimPolicy: Retain, or deleting the namespace deletes the volumes despite deletionPolicy: Retain.
      storageClassName: fast
      onScaleIn: Retain
    config:
      # A third of the memory. Indexes, client buffers and the page cache need the rest.
      cacheBytes: 4Gi
      # These threads handle the sockets and TLS of clients, which leaves the command thread to execute commands.
      ioThreads: 2
      maxClients: 20000
    podTemplate:
      resources:
        requests: {cpu: "4", memory: 12Gi}
        limits: {memory: 12Gi}
      # This replaces the default affinity, which only prefers different machines. Different zones remain a preference.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {pika.io/cluster: main, app.kubernetes.io/component: node}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 50
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels: {pika.io/cluster: main, app.kubernetes.io/component: node}
  manager:
    replicas: 3
    podTemplate:
      resources:
        # GKE Autopilot refuses required anti-affinity with less CPU. Elsewhere, 100m is enough, and 200m for etcd.
        requests: {cpu: 500m, memory: 512Mi}
        limits: {memory: 512Mi}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {pika.io/cluster: main, app.kubernetes.io/component: manager}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 50
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels: {pika.io/cluster: main, app.kubernetes.io/component: manager}
  etcd:
    managed:
      replicas: 3
      storage: {size: 8Gi, storageClassName: fast}
      podTemplate:
        resources:
          requests: {cpu: 500m, memory: 512Mi}
          limits: {memory: 1Gi}
        affinity:
          podAntiAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
              - topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {pika.io/cluster: main, app.kubernetes.io/component: etcd}
            preferredDuringSchedulingIgnoredDuringExecution:
              - weight: 50
                podAffinityTerm:
                  topologyKey: topology.kubernetes.io/zone
                  labelSelector:
                    matchLabels: {pika.io/cluster: main, app.kubernetes.io/component: etcd}
  # Any moment of the last 14 days can be restored into a new table: docs/operations/backup.md.
  backup:
    url: s3://example-backups/production
    region: eu-central-1
    credentialsSecretRef:
      name: backup-credentials
    # A base copy each night at 03:00 UTC. The log is archived all the time.
    schedule: "0 3 * * *"
    retentionDays: 14
    podTemplate:
      resources:
        requests: {cpu: 500m, memory: 512Mi}
        limits: {memory: 1Gi}
  update:
    # A rolling update waits, with the reason RestartUnsafe, if no other replica could serve the slots of the next node.
    allowInterruption: false
  networkPolicy:
    clients:
      - namespaceSelector:
          matchExpressions:
            - {key: kubernetes.io/metadata.name, operator: In, values: [shop, search]}
  deletionPolicy: Retain
---
# The table of clients that send a password without a user name. With three replicas, the data survives the loss of one
# while another restarts.
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata:
  name: default
spec:
  clusterRef:
    name: main
  tableName: default
  slots: 256
  replicas: 3
  passwordSecretRef:
    name: default-password
    key: password
  connectionSecret: default-connection
---
# A separate keyspace for one application:   redis-cli --tls --cacert ca.crt --user orders --pass …
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata:
  name: orders
spec:
  clusterRef:
    name: main
  # By default, one node leads a table, and it answers as one Redis. Spread lets it outgrow that node, but the keys of a
  # transaction or script then need the same {hash tag}. You can add this line later.
  leaders: Spread
  slots: 256
  replicas: 3
  # By default, a write is acknowledged once the leader has synced it and the in-sync followers have it. This field also
  # refuses writes while no follower is in sync. A cache would set `replication: Asynchronous` instead.
  minInSyncReplicas: 1
  passwordSecretRef:
    name: orders-password
    key: password
  # The operator maintains this Secret for the application, with host, port, username, password and url.
  connectionSecret: orders-connection
---
# Data that must fail over even while the managers are down. A write is acknowledged once two of the three replicas have
# synced it, and the replicas elect their leader.
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata:
  name: ledger
spec:
  clusterRef:
    name: main
  consistency: Consistent
  slots: 64
  replicas: 3
  passwordSecretRef:
    name: ledger-password
    key: password
  connectionSecret: ledger-connection
