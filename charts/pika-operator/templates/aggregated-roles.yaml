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
# For people who use `kubectl pika`, in a RoleBinding of the cluster's namespace. It is bound to nobody, and not aggregated.
# It opens no Secret and runs nothing in a pod: docs/operations/kubectl-plugin.md#rights shows how to add that by name.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "pika-operator.clusterName" . }}:plugin
  labels:
    {{- $labels | nindent 4 }}
rules:
  - apiGroups: [pika.io]
    resources: [pikaclusters, pikatables, pikabackups]
    verbs: [get, list]
  - apiGroups: [pika.io]
    resources: [pikabackups]
    verbs: [create]
  - apiGroups: [""]
    resources: [pods, pods/log, events, services, persistentvolumeclaims]
    verbs: [get, list]
  - apiGroups: [""]
    resources: [pods/portforward]
    verbs: [get, create]
  - apiGroups: [apps]
    resources: [statefulsets, deployments]
    verbs: [get, list]
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [list]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [list]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [list]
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
