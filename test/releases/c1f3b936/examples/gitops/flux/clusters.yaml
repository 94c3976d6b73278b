# Applies a repository of clusters with Flux. Flux waits until they are Ready, and reports one that is Stalled.
# It retries until the operator has installed the CRDs. Flux does not create the target namespace, so this file does.
apiVersion: v1
kind: Namespace
metadata:
  name: production
  annotations:
    # Deleting the namespace would delete every volume claim in it, even with deletionPolicy: Retain.
    # Only a StorageClass with reclaimPolicy: Retain would then keep the data.
    kustomize.toolkit.fluxcd.io/prune: disabled
---
apiVersion: source.toolkit.fluxcd.io/v1
kind: GitRepository
metadata:
  name: clusters
  namespace: flux-system
spec:
  url: https://git.example.com/clusters.git
  ref:
    branch: main
  interval: 5m
---
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: pika-clusters
  namespace: flux-system
spec:
  sourceRef:
    kind: GitRepository
    name: clusters
  path: ./pika
  targetNamespace: production
  interval: 10m
  retryInterval: 1m
  timeout: 10m
  wait: true
  # No automatic pruning: removing a file by mistake must not delete a PikaCluster.
  prune: false
  # With force, Flux would delete a PikaCluster or PikaTable whose edit the API server refuses.
  force: false
