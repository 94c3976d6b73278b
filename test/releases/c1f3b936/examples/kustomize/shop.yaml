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
# kustomize prefixes metadata.name but not tableName, so clients still use the names `default` and `orders`.
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata:
  name: default
spec:
  clusterRef:
    name: shop
  tableName: default
  leaders: Together
  passwordSecretRef:
    name: default-password
    key: password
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
# The Secrets are empty, so that no password is in the repository. A table waits until its Secret has the key `password`.
apiVersion: v1
kind: Secret
metadata:
  name: default-password
type: Opaque
---
apiVersion: v1
kind: Secret
metadata:
  name: orders-password
type: Opaque
