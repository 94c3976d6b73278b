# Installs the operator with Flux, from the chart in a Git repository. Replace the repository URL and the image.
apiVersion: source.toolkit.fluxcd.io/v1
kind: GitRepository
metadata:
  name: pika-cluster
  namespace: flux-system
spec:
  url: https://git.example.com/pika-cluster.git
  ref:
    branch: main
  interval: 10m
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata:
  name: pika-operator
  namespace: flux-system
spec:
  targetNamespace: pika-system
  releaseName: pika-operator
  interval: 10m
  chart:
    spec:
      chart: ./charts/pika-operator
      reconcileStrategy: Revision
      sourceRef:
        kind: GitRepository
        name: pika-cluster
  install:
    createNamespace: true
    remediation: {retries: 3}
  # Upgrades have no remediation, because the chart's admission policies refuse a rollback to an older chart.
  values:
    replicas: 2
    image:
      repository: registry.example.com/pika
