# A standby of the table orders of examples/production.yaml, in another region. The two clusters share only the source's bucket.
#   kubectl create secret generic orders-password -n standby --from-literal=password=…
#   kubectl create secret generic source-credentials -n standby --from-literal=AWS_ACCESS_KEY_ID=… --from-literal=AWS_SECRET_ACCESS_KEY=…
#   kubectl create secret generic backup-credentials -n standby --from-literal=AWS_ACCESS_KEY_ID=… --from-literal=AWS_SECRET_ACCESS_KEY=…
#   kubectl apply -n standby -f examples/standby.yaml
#   kubectl wait -n standby pikatable/orders --for=condition=Ready --timeout=1h
# When the source is lost:
#   kubectl pika promote orders -n standby
apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata:
  name: main
spec:
  nodes:
    replicas: 3
    storage:
      size: 200Gi
  etcd:
    managed:
      # GKE's Hyperdisk refuses a smaller volume.
      storage: {size: 4Gi}
  # The standby is archived here from its promotion on. A standby of it can then bring the data back to the first region.
  backup:
    url: s3://standby-backups/main
    region: eu-west-1
    credentialsSecretRef:
      name: backup-credentials
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata:
  name: orders
spec:
  clusterRef:
    name: main
  # Passwords and users are not in the archive, so this Secret needs a copy of the source's password.
  # Slots, split keys and leaders come from it.
  passwordSecretRef:
    name: orders-password
    key: password
  replicaOf:
    url: s3://example-backups/production
    region: eu-central-1
    table: orders
    # These need only the rights to list and to read.
    credentialsSecretRef:
      name: source-credentials
    # A failover in an asynchronous source can lose its last writes. With this delay the standby rarely has applied them.
    delaySeconds: 10
    # promote: {}
