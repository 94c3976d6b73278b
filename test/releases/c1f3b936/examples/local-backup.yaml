# Continuous backup on one machine. It is for a trial only: the table has no password, and the archive is on the same disk.
#   pika up -d -f examples/local-backup.yaml
#   redis-cli -p 9221 set greeting hello
#   pika backup create first --wait
#   pika status
# Then uncomment the last document, and clone the table as it was at that backup:
#   pika apply --wait -f examples/local-backup.yaml
#   redis-cli -p 9221 --user clone --pass any get greeting
apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata:
  name: demo
spec:
  nodes:
    replicas: 2
  backup:
    # For a bucket: s3://bucket/prefix, with credentialsSecretRef and a Secret in these files, or with your AWS configuration.
    url: file:///var/tmp/pika-archive
    schedule: "0 3 * * *"
    retentionDays: 7
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata:
  name: default
spec:
  clusterRef:
    name: demo
  leaders: Together
# ---
# apiVersion: pika.io/v1alpha1
# kind: PikaTable
# metadata:
#   name: clone
# spec:
#   clusterRef:
#     name: demo
#   restore:
#     table: default
#     backup: first
