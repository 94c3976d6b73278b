{{- with .Values.flowControl }}
{{- if .enabled }}
{{- $name := printf "%s-%s" $.Release.Namespace (include "pika-operator.fullname" $) }}
{{- $labels := include "pika-operator.labels" $ }}
{{- $account := dict "name" (include "pika-operator.serviceAccount" $) "namespace" $.Release.Namespace }}
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata:
  name: {{ $name | quote }}
  labels: {{- $labels | nindent 4 }}
spec:
  type: Limited
  limited:
    nominalConcurrencyShares: {{ .concurrencyShares }}
    limitResponse:
      type: Queue
      queuing: {queues: 16, handSize: 4, queueLengthLimit: 50}
---
# The operator's requests get their own queues.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: {{ $name | quote }}
  labels: {{- $labels | nindent 4 }}
spec:
  matchingPrecedence: 950
  priorityLevelConfiguration: {name: {{ $name | quote }}}
  rules:
    - subjects:
        - {kind: ServiceAccount, serviceAccount: {{ $account | toJson }}}
      resourceRules:
        - {apiGroups: ["*"], resources: ["*"], verbs: ["*"], namespaces: ["*"], clusterScope: true}
---
# Lease requests bypass those queues, because an operator that cannot renew its Lease in time stops working.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: {{ printf "%s-lease" $name | quote }}
  labels: {{- $labels | nindent 4 }}
spec:
  matchingPrecedence: 180
  priorityLevelConfiguration: {name: leader-election}
  rules:
    - subjects:
        - {kind: ServiceAccount, serviceAccount: {{ $account | toJson }}}
      resourceRules:
        - apiGroups: [coordination.k8s.io]
          resources: [leases]
          verbs: [get, create, update]
          namespaces: [{{ $.Release.Namespace | quote }}]
{{- end }}
{{- end }}
