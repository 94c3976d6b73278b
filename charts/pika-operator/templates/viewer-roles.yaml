{{- range .Values.rbac.viewerRoles }}
{{- $cluster := base . }}
---
# For people who watch one cluster with `kubectl pika`: docs/operations/teams.md#read-only-access. It is bound to nobody.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ printf "%s-viewer" $cluster | quote }}
  namespace: {{ dir . | quote }}
  labels: {{- include "pika-operator.labels" $ | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [{{ printf "%s-read-only-token" $cluster | quote }}]
    verbs: [get]
  # Only to the managers, of which there are at most seven. A node's port would open the tables without a password.
  - apiGroups: [""]
    resources: [pods/portforward]
    resourceNames:
      {{- range until 7 }}
      - {{ printf "%s-manager-%d" $cluster . | quote }}
      {{- end }}
    verbs: [get, create]
  - apiGroups: [pika.io]
    resources: [pikaclusters, pikatables, pikabackups]
    verbs: [get, list]
  - apiGroups: [""]
    resources: [pods, pods/log]
    verbs: [get, list]
  # The rest is for `kubectl pika report`.
  - apiGroups: [""]
    resources: [events, services, persistentvolumeclaims]
    verbs: [list]
  - apiGroups: [apps]
    resources: [statefulsets, deployments]
    verbs: [list]
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [list]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [list]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [list]
{{- end }}
