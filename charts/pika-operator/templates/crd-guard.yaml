{{- /* The chart leaves newer definitions alone by itself; `helm rollback` and an older install.yaml do not. */ -}}
{{- if and .Values.crds.install .Values.crds.guard }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: definitions.pika.io
  labels: {{- include "pika-operator.labels" . | nindent 4 }}
spec:
  failurePolicy: Ignore
  # The defaults are spelled out, or every `kubectl apply` would report a change.
  matchConstraints:
    resourceRules:
      - apiGroups: [apiextensions.k8s.io]
        apiVersions: [v1]
        resources: [customresourcedefinitions]
        resourceNames:
          {{- range $path, $_ := .Files.Glob "files/crds/*.yaml" }}
          - {{ ($.Files.Get $path | fromYaml).metadata.name }}
          {{- end }}
        operations: [UPDATE]
        scope: "*"
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
  {{- include "pika-operator.refuseOlder" . | nindent 2 }}
      messageExpression: >-
        'version ' + variables.was + ' of this definition is not replaced by ' + variables.becomes +
        ', which could drop fields that are in use; see docs/operations/upgrade.md, Downgrade the operator'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: definitions.pika.io
  labels: {{- include "pika-operator.labels" . | nindent 4 }}
spec:
  policyName: definitions.pika.io
  validationActions: [Deny]
{{- end }}
