# Gives the applications in the namespace shop a table in the cluster of kubernetes.yaml.
# The cluster's administrator applies the PikaTable, and the team applies the Secret.
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata:
  name: orders
  namespace: default
spec:
  clusterRef:
    name: demo
  deliverTo:
    - {namespace: shop, name: redis}
---
apiVersion: v1
kind: Namespace
metadata:
  name: shop
---
# The operator fills this Secret, and keeps it current.
apiVersion: v1
kind: Secret
metadata:
  name: redis
  namespace: shop
  annotations:
    pika.io/connection-from: default/demo/orders
