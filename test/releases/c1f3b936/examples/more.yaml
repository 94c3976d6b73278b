# `pika apply -f examples/more.yaml` adds a fourth node and a third table to the quickstart cluster.
# Under `pika up`, these tables have no password.
apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata:
  name: demo
spec:
  nodes:
    replicas: 4
  etcd:
    managed:
      # GKE's Hyperdisk refuses a smaller volume.
      storage: {size: 4Gi}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata:
  name: default
spec:
  clusterRef:
    name: demo
  tableName: default
  leaders: Together
  redisVersion: "7.4"
---
# A small table: one slot, with a replica on three nodes.
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata:
  name: sessions
spec:
  clusterRef:
    name: demo
  slots: 1
  replicas: 3
