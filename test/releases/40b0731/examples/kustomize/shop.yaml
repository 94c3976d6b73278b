apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata:
  name: shop
spec:
  nodes:
    replicas: 3
---
# `tableName` keeps the table's name when the object's gets a prefix: clients go on to say `default` and `orders`.
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata:
  name: default
spec:
  clusterRef:
    name: shop
  tableName: default
  leaders: Together
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata:
  name: orders
spec:
  clusterRef:
    name: shop
  tableName: orders
  passwordSecretRef:
    name: orders-password
    key: password
---
apiVersion: v1
kind: Secret
metadata:
  name: orders-password
stringData:
  password: example-only
