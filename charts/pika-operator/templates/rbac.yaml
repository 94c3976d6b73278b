{{- if .Values.rbac.create }}
{{- $name := include "pika-operator.fullname" . }}
{{- $labels := include "pika-operator.labels" . }}
{{- if .Values.watchNamespaces }}
{{- range .Values.watchNamespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "pika-operator.clusterName" $ }}
  namespace: {{ . | quote }}
  labels: {{- $labels | nindent 4 }}
rules: {{- include "pika-operator.rules" $ | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "pika-operator.clusterName" $ }}
  namespace: {{ . | quote }}
  labels: {{- $labels | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "pika-operator.clusterName" $ }}
subjects: {{- include "pika-operator.subjects" $ | nindent 2 }}
{{- end }}
{{- if .Values.rbac.namespaceDeletion }}
---
# A deleted namespace may lose its Role first. The operator must still be able to remove its finalizer from PikaTables,
# or the deletion would hang.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "pika-operator.clusterName" . }}:tables
  labels: {{- $labels | nindent 4 }}
rules:
  - apiGroups: [pika.io]
    resources: [pikatables]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "pika-operator.clusterName" . }}:tables
  labels: {{- $labels | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ include "pika-operator.clusterName" . }}:tables
subjects: {{- include "pika-operator.subjects" . | nindent 2 }}
{{- end }}
{{- else }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "pika-operator.clusterName" . }}
  labels: {{- $labels | nindent 4 }}
rules: {{- include "pika-operator.rules" . | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "pika-operator.clusterName" . }}
  labels: {{- $labels | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ include "pika-operator.clusterName" . }}
subjects: {{- include "pika-operator.subjects" . | nindent 2 }}
{{- end }}
---
# For leader election among the operator's replicas.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-lease
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- $labels | nindent 4 }}
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [{{ $name | quote }}]
    verbs: [get, update]
  # resourceNames cannot restrict create.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-lease
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- $labels | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}-lease
subjects: {{- include "pika-operator.subjects" . | nindent 2 }}
{{- end }}
