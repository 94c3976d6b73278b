# A cluster of three nodes with one table:  kubectl apply -f examples/kubernetes.yaml
# The operator generates the table's password and a TLS certificate. For real use, start from production.yaml.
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
# Applications in this namespace find the address, the login and the CA in the Secret default-connection.
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata:
  name: default
spec:
  clusterRef:
    name: demo
