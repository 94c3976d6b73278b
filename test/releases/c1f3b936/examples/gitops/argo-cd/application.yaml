# Argo CD applications for the operator and for a repository of clusters. Replace the repository URLs and the image.
# health.yaml in this folder teaches Argo CD when a cluster is healthy.
# Going back to an older chart needs extra steps: docs/operations/upgrade.md, "Downgrade the operator".
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: pika-operator
  namespace: argocd
spec:
  project: default
  source:
    repoURL: https://git.example.com/pika-cluster.git
    targetRevision: main
    path: charts/pika-operator
    helm:
      releaseName: pika-operator
      valuesObject:
        replicas: 2
        image:
          repository: registry.example.com/pika
        crds:
          install: true
  destination:
    server: https://kubernetes.default.svc
    namespace: pika-system
  syncPolicy:
    automated: {prune: true, selfHeal: true}
    syncOptions: [CreateNamespace=true, ServerSideApply=true]
---
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: pika-clusters
  namespace: argocd
spec:
  project: default
  source:
    repoURL: https://git.example.com/clusters.git
    targetRevision: main
    path: pika
  destination:
    server: https://kubernetes.default.svc
    namespace: production
  # Enable this if an autoscaler owns the field. Changes to it in Git are then ignored.
  # ignoreDifferences:
  #   - group: pika.io
  #     kind: PikaCluster
  #     jsonPointers: [/spec/nodes/replicas]
  syncPolicy:
    # No automatic pruning: removing a file by mistake must not delete a PikaCluster.
    automated: {prune: false, selfHeal: true}
    # Deleting the namespace would delete every volume claim in it, even with deletionPolicy: Retain.
    # Only a StorageClass with reclaimPolicy: Retain would then keep the data.
    # Argo CD does not prune the namespace of CreateNamespace. Protect one that is in Git: docs/operations/gitops.md.
    syncOptions: [CreateNamespace=true, ServerSideApply=true, RespectIgnoreDifferences=true, SkipDryRunOnMissingResource=true]
    # Retry until the operator's Application has installed the CRDs.
    retry:
      limit: 10
      backoff: {duration: 10s, factor: 2, maxDuration: 3m}
