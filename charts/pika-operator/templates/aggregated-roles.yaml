{{- if .Values.rbac.aggregateRoles }}
{{- $labels := include "pika-operator.labels" . }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "pika-operator.clusterName" . }}:view
  labels:
    {{- $labels | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
  - apiGroups: [pika.io]
    resources: [pikaclusters, pikaclusters/status, pikaclusters/scale, pikatables, pikatables/status, pikabackups, pikabackups/status]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "pika-operator.clusterName" . }}:edit
  labels:
    {{- $labels | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  - apiGroups: [pika.io]
    resources: [pikaclusters, pikatables, pikabackups]
    verbs: [create, update, patch, delete, deletecollection]
  - apiGroups: [pika.io]
    resources: [pikaclusters/scale]
    verbs: [update, patch]
---
# Lets a Service Binding controller (servicebinding.io) read status.binding of PikaTables.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "pika-operator.clusterName" . }}:service-binding
  labels:
    {{- $labels | nindent 4 }}
    servicebinding.io/controller: "true"
rules:
  - apiGroups: [pika.io]
    resources: [pikatables]
    verbs: [get, list, watch]
{{- end }}
