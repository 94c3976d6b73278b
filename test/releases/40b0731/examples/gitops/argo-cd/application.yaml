# The operator and the clusters of a repository, by Argo CD. Put your repository in; health.yaml beside this tells Argo CD
# when a cluster is healthy.
# Back to an older chart: Argo CD cannot leave newer definitions as they are, as Helm does, and the policy definitions.pika.io
# refuses older ones. Set targetRevision and crds.install: false (below) in one change. The definitions stay, by their
# annotation Prune=false; the application is OutOfSync for them until it is true again with a chart that is at least as new.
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
  # Only with an autoscaler, which owns the field then: changes in git are ignored.
  # ignoreDifferences:
  #   - group: pika.io
  #     kind: PikaCluster
  #     jsonPointers: [/spec/nodes/replicas]
  syncPolicy:
    # Never prune by itself: a PikaCluster that is removed from the repository should be a decision.
    automated: {prune: false, selfHeal: true}
    syncOptions: [CreateNamespace=true, ServerSideApply=true, RespectIgnoreDifferences=true, SkipDryRunOnMissingResource=true]
    # Until the operator's Application has installed the definitions.
    retry:
      limit: 10
      backoff: {duration: 10s, factor: 2, maxDuration: 3m}
