# Nodes in three zones: a slot's replicas are spread over them, so that its data survive the loss of a zone. Slots that were
# led there are taken over by followers in the other zones. Each zone has a StatefulSet of its own; new nodes go to the
# zone with the fewest.   kubectl apply -f examples/three-zones.yaml
apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata:
  name: zoned
spec:
  nodes:
    replicas: 6
    # Values of the label topology.kubernetes.io/zone of the Kubernetes nodes.
    zones:
      - name: a
      - name: b
      - name: c
    storage:
      size: 20Gi
  # Managers and etcd are spread, too: a majority of each outlives a zone.
  manager:
    replicas: 3
    podTemplate:
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {pika.io/cluster: zoned, app.kubernetes.io/component: manager}
  etcd:
    managed:
      replicas: 3
      podTemplate:
        topologySpreadConstraints:
          - maxSkew: 1
            topologyKey: topology.kubernetes.io/zone
            whenUnsatisfiable: DoNotSchedule
            labelSelector:
              matchLabels: {pika.io/cluster: zoned, app.kubernetes.io/component: etcd}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata:
  name: default
spec:
  clusterRef:
    name: zoned
  tableName: default
  # Transactions and scripts take any keys, as in one Redis. Spread uses all nodes, for a table that outgrows one.
  leaders: Together
  slots: 128
  replicas: 3
