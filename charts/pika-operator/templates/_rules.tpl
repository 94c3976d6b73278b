{{- /* What the operator does in the namespaces that it watches; docs/operator.md lists it. To apply is patch, and create
where nothing was. Never pods/exec, never a Secret of another namespace where namespaces are named. */ -}}
{{- define "pika-operator.rules" -}}
- apiGroups: [pika.io]
  resources: [pikaclusters, pikatables, pikabackups]
  verbs: [get, list, watch]
- apiGroups: [pika.io]
  resources: [pikaclusters/status, pikatables/status, pikabackups/status]
  verbs: [patch]
# For the finalizer of tables with deletionPolicy Delete.
- apiGroups: [pika.io]
  resources: [pikatables]
  verbs: [patch]
# Needed to set blockOwnerDeletion on child objects, if the API server enforces owner reference permissions.
- apiGroups: [pika.io]
  resources: [pikaclusters/finalizers]
  verbs: [update]
- apiGroups: [apps]
  resources: [statefulsets]
  verbs: [get, list, watch, create, patch, delete]
# The archiver of spec.backup, the replicators of spec.replicaOf, and the Jobs of spec.restore.
- apiGroups: [apps]
  resources: [deployments]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [batch]
  resources: [jobs]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [""]
  resources: [services, configmaps, serviceaccounts]
  verbs: [get, list, watch, create, patch, delete]
{{- with .Values.rbac }}
{{- if ne .secrets "named" }}
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, {{ if eq .secrets "watch" }}list, watch, {{ end }}create, patch, delete]
{{- else if .secretNames }}
# resourceNames also restricts create, if the object is created by server-side apply.
- apiGroups: [""]
  resources: [secrets]
  resourceNames: {{ .secretNames | toJson }}
  verbs: [get, create, patch, delete]
{{- end }}
{{- end }}
{{- /* Off by default where it would widen a narrowed role: a Certificate makes cert-manager write a Secret of any name, and a
namespace's administrator may not be allowed to grant the right. */}}
{{- $isWide := and (empty .Values.watchNamespaces) (ne .Values.rbac.secrets "named") }}
{{- if ternary .Values.rbac.certManager $isWide (kindIs "bool" .Values.rbac.certManager) }}
# For spec.tls.certManager.
- apiGroups: [cert-manager.io]
  resources: [certificates]
  verbs: [get, create, patch, delete]
{{- end }}
{{- /* Likewise: a ServiceMonitor can make Prometheus send any Secret of its namespace to a target. */}}
{{- if ternary .Values.rbac.monitoring $isWide (kindIs "bool" .Values.rbac.monitoring) }}
# For spec.monitoring.
- apiGroups: [monitoring.coreos.com]
  resources: [servicemonitors, prometheusrules]
  verbs: [get, create, patch, delete]
{{- end }}
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [get, list, watch, create, patch, delete]
# Create is used only for dry runs, to learn whether a claim's replacement would be refused.
- apiGroups: [""]
  resources: [persistentvolumeclaims]
  verbs: [get, list, watch, create, patch, delete]
# To learn whether the replacement of a pod or claim fits once the old one is gone.
- apiGroups: [""]
  resources: [resourcequotas]
  verbs: [list]
# The default requests of pods are fitted to them.
- apiGroups: [""]
  resources: [limitranges]
  verbs: [list, watch]
# Create is used only for dry runs, to learn whether a quota or policy would refuse a pod's replacement. The permission
# to create StatefulSets already allows creating any pod. Patch puts spec.inheritedMetadata on running pods.
- apiGroups: [""]
  resources: [pods]
  verbs: [get, list, watch, create, patch]
- apiGroups: [""]
  resources: [pods/eviction]
  verbs: [create]
# For deliverTo: the labels of a team's namespace tell whether spec.networkPolicy.clients admits it.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get]
# Events use the core API, because events.k8s.io rejects the timestamps that older tools sort by.
- apiGroups: [""]
  resources: [events]
  verbs: [create, patch]
{{- end }}

{{- define "pika-operator.subjects" -}}
- kind: ServiceAccount
  name: {{ include "pika-operator.serviceAccount" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
{{- end }}
