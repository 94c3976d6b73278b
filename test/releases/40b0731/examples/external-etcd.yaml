# A cluster whose metadata is in an etcd that somebody else runs; several clusters may share it, each under its prefix.
# The authority's certificate, and a client certificate where the etcd asks for one:
#   kubectl create secret generic etcd-tls --from-file=ca.crt --from-file=tls.crt --from-file=tls.key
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
      # It can never change: all that the cluster knows of itself is under it.
      prefix: /pika/team-a/shared
      tlsSecretRef:
        name: etcd-tls
      # Only where the etcd has users (it refuses a login otherwise): one that may read and write below the prefix.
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
