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

{{- /* The cluster's TLS mode. Without one in the values, an existing cluster keeps its own, and a new one gets the operator's default. */ -}}
{{- define "pika.tlsMode" -}}
{{- $spec := .Values.cluster.spec -}}
{{- $live := dict -}}
{{- if .Release.IsUpgrade }}{{ $live = lookup "pika.io/v1alpha1" "PikaCluster" .Release.Namespace (include "pika.cluster" .) }}{{ end -}}
{{- $kept := and ($live.status).epoch (dig "status" "tls" "clients" "mode" "Disabled" $live) -}}
{{- $isExposed := or (ne (($spec.service).type | default "ClusterIP") "ClusterIP") (hasKey ($spec.service | default dict) "announce") -}}
{{ ($spec.tls).mode | default $kept | default (ternary "Required" "Preferred" $isExposed) }}
{{- end }}

{{- /* Takes a list of the root context, a table's name and its entry. */ -}}
{{- define "pika.tableObject" -}}
{{ (last .).name | default (printf "%s-%s" (include "pika.cluster" (first .)) (index . 1)) }}
{{- end }}

{{- /* Takes the same list. The Secret key with the table's password as YAML, which is empty for an open table. */ -}}
{{- define "pika.passwordRef" -}}
{{- $spec := (last .).spec | default dict -}}
{{- if $spec.passwordSecretRef -}}
{{ toYaml $spec.passwordSecretRef }}
{{- else if not $spec.access -}}
{{ toYaml (dict "name" (printf "%s.%s.password" (include "pika.cluster" (first .)) (index . 1)) "key" "password" "isGenerated" true) }}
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
