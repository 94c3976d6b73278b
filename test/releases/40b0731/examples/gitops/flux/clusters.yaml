# The clusters of a repository by Flux. Flux reads their conditions by itself: it waits until they are Ready, and reports
# one that is Stalled. Until the operator has installed the definitions this is tried again.
# Flux does not make the namespace that clusters are put into.
apiVersion: v1
kind: Namespace
metadata:
  name: production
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
  # Never prune by itself: a PikaCluster that is removed from the repository should be a decision.
  prune: false
