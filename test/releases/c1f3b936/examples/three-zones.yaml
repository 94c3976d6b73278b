# Nodes in three zones. A slot's replicas are in different zones, so its data survives the loss of a zone, and followers in
# the other zones take over. Each zone has its own StatefulSet. A new node goes to the zone with the fewest nodes.
#   kubectl create secret generic default-password --from-literal=password="$(openssl rand -hex 24)"
#   kubectl apply -f examples/three-zones.yaml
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
  # Managers and etcd are spread too, so that a majority of each survives the loss of a zone.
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
      # GKE's Hyperdisk refuses a smaller volume.
      storage: {size: 4Gi}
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
  # Transactions and scripts can use any keys, as in one Redis. Choose Spread for a table that outgrows one node.
  leaders: Together
  slots: 128
  replicas: 3
  passwordSecretRef:
    name: default-password
    key: password
