# A cluster that stores its metadata in an existing etcd. Several clusters can share one etcd, each under its own prefix.
# The Secret etcd-tls holds the CA, and a client certificate if etcd requires one.
#   kubectl create secret generic etcd-tls --from-file=ca.crt --from-file=tls.crt --from-file=tls.key
#   kubectl create secret generic default-password --from-literal=password="$(openssl rand -hex 24)"
#   kubectl apply -f examples/external-etcd.yaml
apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata:
  name: shared
spec:
  nodes:
    replicas: 3
  etcd:
    external:
      endpoints:
        - https://etcd-0.example.com:2379
        - https://etcd-1.example.com:2379
        - https://etcd-2.example.com:2379
      # The prefix cannot be changed later.
      prefix: /pika/team-a/shared
      tlsSecretRef:
        name: etcd-tls
      # Set this only if etcd has authentication enabled. The user needs read and write access to the prefix.
      #   kubectl create secret generic etcd-login --from-literal=username=pika --from-literal=password=…
      # authSecretRef:
      #   name: etcd-login
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata:
  name: default
spec:
  clusterRef:
    name: shared
  tableName: default
  leaders: Together
  passwordSecretRef:
    name: default-password
    key: password
