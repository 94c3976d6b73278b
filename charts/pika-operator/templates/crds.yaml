{{- /* Also an older chart may be installed: it leaves newer definitions alone, and the keep annotation keeps Helm from
removing what is not rendered. Argo CD keeps what it prunes by its own annotation alone. */ -}}
{{- $keep := "\n  annotations:\n    helm.sh/resource-policy: keep\n    argocd.argoproj.io/sync-options: Prune=false" }}
{{- if .Values.crds.install }}
{{- range $path, $_ := .Files.Glob "files/crds/*.yaml" }}
{{- $text := $.Files.Get $path }}
{{- $metadata := (fromYaml $text).metadata }}
{{- $version := get $metadata.labels "app.kubernetes.io/version" }}
{{- $newer := include "pika-operator.newerCrd" (dict "name" $metadata.name "version" $version) }}
---
{{- if $newer }}
# {{ $metadata.name }} {{ $newer }} is there, which is newer than {{ $version }}.
{{- else }}
{{ $text | replace "\nmetadata:" (print "\nmetadata:" $keep) }}
{{- end }}
{{- end }}
{{- end }}
