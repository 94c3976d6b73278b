{{- $cluster := include "pika.cluster" . -}}
{{- $taken := dict -}}
{{- range $table, $entry := include "pika.tables" . | fromYaml }}
{{- $name := include "pika.tableObject" (list $ $table $entry) }}
{{- if gt (len $name) 40 }}
{{- fail (printf "the PikaTable's name %q has more than 40 characters: set tables.%s.name" $name $table) }}
{{- end }}
{{- with get $taken $name }}
{{- fail (printf "the tables %s and %s would both be the PikaTable %q: set tables.%s.name" . $table $name $table) }}
{{- end }}
{{- $_ := set $taken $name $table }}
{{- $spec := $entry.spec | default dict }}
{{- range $field, $value := dict "clusterRef" (dict "name" $cluster) "tableName" $table }}
{{- if and (hasKey $spec $field) (not (deepEqual (get $spec $field) $value)) }}
{{- fail (printf "the chart sets tables.%s.spec.%s to %s: remove that value" $table $field (toJson $value)) }}
{{- end }}
{{- $_ := set $spec $field $value }}
{{- end }}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata:
  name: {{ $name | quote }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "pika.labels" (list $ $entry.labels) | nindent 4 }}
  {{- with $entry.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec: {{- toYaml $spec | nindent 2 }}
{{- end }}
