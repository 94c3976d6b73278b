{{- /* Names are never truncated, because two releases could then claim one object. */ -}}
{{- define "pika.cluster" -}}
{{- $name := .Values.cluster.name | default .Release.Name -}}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,39}$" $name) -}}
{{- fail (printf "the release name %q cannot name a PikaCluster: set cluster.name to at most 40 lower-case letters, digits and '-', starting with a letter" $name) -}}
{{- end -}}
{{ $name }}
{{- end }}

{{- define "pika.host" -}}
{{ include "pika.cluster" . }}.{{ .Release.Namespace }}.svc
{{- end }}

{{- /* Takes a list of the root context and the user's labels. The chart's own labels win. */ -}}
{{- define "pika.labels" -}}
{{- $root := first . -}}
{{- $own := dict
  "app.kubernetes.io/name" "pika"
  "app.kubernetes.io/instance" $root.Release.Name
  "app.kubernetes.io/managed-by" $root.Release.Service
  "helm.sh/chart" (printf "%s-%s" $root.Chart.Name $root.Chart.Version | replace "+" "_") -}}
{{ merge $own (last . | default dict) | toYaml }}
{{- end }}

{{- /* "true" if the nodes accept TLS, and otherwise empty. */ -}}
{{- define "pika.hasTls" -}}
{{- with .Values.cluster.spec.tls -}}
{{- if and (has .mode (list "Preferred" "Required")) (or .secretRef .certManager) }}true{{ end -}}
{{- end -}}
{{- end }}

{{- /* The tables as YAML, without those that are disabled. Null disables a table too, but parent charts and GitOps tools drop it. */ -}}
{{- define "pika.tables" -}}
{{- $tables := dict -}}
{{- range $table, $entry := .Values.tables -}}
{{- if kindIs "map" $entry -}}
{{- if ne (toString $entry.enabled) "false" }}{{ $_ := set $tables $table $entry }}{{ end -}}
{{- end -}}
{{- end -}}
{{ toYaml $tables }}
{{- end }}
