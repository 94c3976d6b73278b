# A three-node cluster with two tables. On this machine:  bin/pika up -f examples/quickstart.yaml
# It is for a trial only: the password of `orders` is public, and under `pika up`, `default` has none. See production.yaml.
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
# The table of connections without AUTH. For a second cluster in the same namespace, change metadata.name.
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata:
  name: default
spec:
  clusterRef:
    name: demo
  tableName: default
  # It reports Redis 7.4, which client-side caching in redis-py and Jedis needs.
  redisVersion: "7.4"
---
# A separate keyspace with a password:  redis-cli --user orders --pass quick-start-only
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata:
  name: orders
spec:
  clusterRef:
    name: demo
  # By default, one node leads a table, and it answers as one Redis. Spread lets it outgrow that node, but the keys of a
  # transaction or script then need the same {hash tag}.
  leaders: Spread
  slots: 16
  replicas: 2
  passwordSecretRef:
    name: orders-password
    key: password
---
apiVersion: v1
kind: Secret
metadata:
  name: orders-password
stringData:
  password: quick-start-only
