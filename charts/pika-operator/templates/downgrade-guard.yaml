{{- /* Helm does not stop at the first object that is refused. Without this policy, a rollback that fails at the CRDs would
still downgrade the operator and its roles. It has a name of its own, because a rollback rewrites definitions.pika.io. */ -}}
{{- if and .Values.crds.install .Values.crds.guard }}
{{- $namespace := .Release.Namespace }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: downgrades.pika.io
  labels: {{- include "pika-operator.labels" . | nindent 4 }}
spec:
  failurePolicy: Ignore
  # The defaults are spelled out, or every `kubectl apply` would report a change.
  matchConstraints:
    resourceRules:
      - apiGroups: ["", apps, policy, networking.k8s.io, rbac.authorization.k8s.io, flowcontrol.apiserver.k8s.io, monitoring.coreos.com]
        apiVersions: ["*"]
        resources:
          - deployments
          - services
          - serviceaccounts
          - configmaps
          - poddisruptionbudgets
          - networkpolicies
          - roles
          - rolebindings
          - clusterroles
          - clusterrolebindings
          - flowschemas
          - prioritylevelconfigurations
          - servicemonitors
          - podmonitors
          - prometheusrules
        operations: [UPDATE]
        scope: "*"
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector:
      matchLabels:
        app.kubernetes.io/name: pika-operator
        app.kubernetes.io/instance: {{ .Release.Name | quote }}
  matchConditions:
    # A release of the same name in another namespace has the same labels.
    - name: this-release
      expression: >-
        object.metadata.?annotations[?'meta.helm.sh/release-namespace'].orValue('{{ $namespace }}') == '{{ $namespace }}'
  {{- include "pika-operator.refuseOlder" . | nindent 2 }}
      messageExpression: >-
        'the Pika operator stays at ' + variables.was + ': to downgrade it to ' + variables.becomes +
        ' on purpose, run kubectl delete validatingadmissionpolicybinding downgrades.pika.io, then helm upgrade with the older chart' +
        ' (docs/operations/upgrade.md, Downgrade the operator)'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: downgrades.pika.io
  labels: {{- include "pika-operator.labels" . | nindent 4 }}
spec:
  policyName: downgrades.pika.io
  validationActions: [Deny]
{{- end }}
