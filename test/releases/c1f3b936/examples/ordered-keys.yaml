# Tables whose keys are kept in order. Under `pika up`, these tables have no password.
#   pika up -d -f examples/ordered-keys.yaml
#   redis-cli -p 9221 mset user:42:name Ann user:42:cart 3 user:7:name Bob
#   redis-cli -p 9221 keys 'user:42:*'
#   pika ranges accounts
apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata:
  name: demo
spec:
  nodes:
    replicas: 3
  etcd:
    managed:
      # GKE's Hyperdisk refuses a smaller volume.
      storage: {size: 4Gi}
---
# Keys are hashed as in any table. KEYS and SCAN with a prefix read only what they return.
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata:
  name: default
spec:
  clusterRef:
    name: demo
  orderedKeys: true
---
# Three ranges: below user:4, from there up to user:8, and the rest. A transaction takes any keys of one range.
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata:
  name: accounts
spec:
  clusterRef:
    name: demo
  distribution: Range
  # In quotes, because YAML reads 100 as a number, and kubectl reads n and on as booleans.
  splitKeys: ["user:4", "user:8"]
