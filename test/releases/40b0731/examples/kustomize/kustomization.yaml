# A cluster as one of several in a namespace: `namePrefix` names its objects, and what refers to them follows.
#   kubectl apply -k examples/kustomize
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namePrefix: blue-
resources:
  - shop.yaml
configurations:
  - name-references.yaml
