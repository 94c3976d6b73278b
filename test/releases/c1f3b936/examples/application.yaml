# A table for an application, with a read-only user, and a cache. On this machine:  bin/pika up -f examples/application.yaml
# It is for a trial only: its passwords are public. See production.yaml.
apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata:
  name: shop
spec:
  nodes:
    replicas: 3
  etcd:
    managed:
      # GKE's Hyperdisk refuses a smaller volume.
      storage: {size: 4Gi}
---
# The application's data:  redis-cli --user app --pass trial-app
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata:
  name: app
spec:
  clusterRef:
    name: shop
  slots: 16
  # Clients see one Redis 7.4 without cluster support, in which transactions and scripts can use any keys.
  leaders: Together
  clientRouting: Standalone
  redisVersion: "7.4"
  passwordSecretRef:
    name: shop-passwords
    key: app
  connectionSecret: app-connection
  users:
    # It reads the keys that begin with app:, and writes nothing:  redis-cli --user app_reader --pass trial-reader
    - name: reader
      rules: "+@read +@connection -@dangerous +info ~app:*"
      passwordSecretRef:
        name: shop-passwords
        key: reader
      connectionSecret: app-reader-connection
  # At this size, writes that grow the table get OOM. Reads and deletions go on.
  quota:
    maxBytes: 5Gi
  # When both tables keep a node busy, this one gets four times the cache's share of its time.
  priority: High
---
# A cache on disk, which may be larger than memory:  redis-cli --user cache --pass trial-cache
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata:
  name: cache
spec:
  clusterRef:
    name: shop
  slots: 16
  redisVersion: "7.4"
  passwordSecretRef:
    name: shop-passwords
    key: cache
  connectionSecret: cache-connection
  quota:
    # At this size, the least recently used keys are evicted.
    maxBytes: 2Gi
    evictionPolicy: allkeys-lru
    # Further commands are delayed, so that the cache leaves capacity to the other table.
    maxOpsPerSecond: 50000
    # At each node, further connections are refused.
    maxConnections: 2000
---
# To rotate a password, keep the old one under <key>-previous, such as app-previous, until no client uses it.
apiVersion: v1
kind: Secret
metadata:
  name: shop-passwords
stringData:
  app: trial-app
  reader: trial-reader
  cache: trial-cache
