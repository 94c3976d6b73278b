# A cluster to rely on: no two nodes, no two managers and no two members of etcd on one Kubernetes node, memory reserved,
# clients from two namespaces only, and volumes that outlive everything. It needs as many Kubernetes nodes as it has nodes.
#   kubectl apply -n production -f examples/production.yaml
apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata:
  name: main
spec:
  nodes:
    replicas: 6
    storage:
      size: 200Gi
      # A class whose volumes can grow (allowVolumeExpansion) and that binds where the pod runs (WaitForFirstConsumer).
      storageClassName: fast
      onScaleIn: Retain
    config:
      # A third of the memory: indexes, buffers of clients and the page cache need the rest.
      cacheBytes: 4Gi
      fsync: everysec
      maxClients: 20000
    podTemplate:
      resources:
        requests: {cpu: "2", memory: 12Gi}
        limits: {memory: 12Gi}
      # In place of the operator's own, which requires none of this. Zones stay a preference.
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
        requests: {cpu: 100m, memory: 256Mi}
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
          requests: {cpu: 200m, memory: 512Mi}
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
  update:
    # An update waits, and says so, where no other replica keeps up the slots of the node that is next. Otherwise the
    # node hands over what it leads before it stops.
    allowInterruption: false
  networkPolicy:
    clients:
      - namespaceSelector:
          matchExpressions:
            - {key: kubernetes.io/metadata.name, operator: In, values: [shop, search]}
  deletionPolicy: Retain
---
# What a connection without AUTH uses. Three replicas: the data are still there when one is lost while another is updated.
# A follower takes over from a leader that fails, and may lack its last writes.
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata:
  name: default
spec:
  clusterRef:
    name: main
  tableName: default
  # Transactions and scripts take any keys, as in one Redis. Spread uses all nodes, for a table that outgrows one.
  leaders: Together
  slots: 256
  replicas: 3
---
# An application's own keyspace:   redis-cli --user orders --pass …
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata:
  name: orders
spec:
  clusterRef:
    name: main
  slots: 256
  replicas: 3
  # A write is answered once a follower has it, too, so a failover loses none.
  minInSyncReplicas: 1
  # kubectl create secret generic orders-password -n production --from-literal=password=…
  passwordSecretRef:
    name: orders-password
    key: password
  # A Secret that the operator keeps for the application: host, port, username, password and uri.
  connectionSecret: orders-connection
