{{- $spec := deepCopy .Values.cluster.spec -}}
{{- /* GKE's Hyperdisk Balanced refuses volumes below 4Gi, and the CRD's default is 2Gi. This default is not in
values.yaml, where it would conflict with an external etcd. */ -}}
{{- if not ($spec.etcd).external -}}
{{- $spec = merge $spec (fromYaml "etcd: {managed: {storage: {size: 8Gi}}}") -}}
{{- end -}}
apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata:
  name: {{ include "pika.cluster" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "pika.labels" (list . .Values.cluster.labels) | nindent 4 }}
  {{- with .Values.cluster.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec: {{- toYaml $spec | nindent 2 }}
