{{- define "pika-operator.name" -}}
{{ default .Chart.Name .Values.nameOverride | trunc 50 | trimSuffix "-" }}
{{- end }}

{{- define "pika-operator.fullname" -}}
{{- $name := include "pika-operator.name" . -}}
{{- if .Values.fullnameOverride -}}
{{ .Values.fullnameOverride | trunc 50 | trimSuffix "-" }}
{{- else if contains $name .Release.Name -}}
{{ .Release.Name | trunc 50 | trimSuffix "-" }}
{{- else -}}
{{ printf "%s-%s" .Release.Name $name | trunc 50 | trimSuffix "-" }}
{{- end -}}
{{- end }}

{{- /* What belongs to no namespace: two releases of one name in two namespaces must not meet. */ -}}
{{- define "pika-operator.clusterName" -}}
{{ printf "%s:%s" .Release.Namespace (include "pika-operator.fullname" .) }}
{{- end }}

{{- define "pika-operator.serviceAccount" -}}
{{ .Values.serviceAccount.name | default (ternary (include "pika-operator.fullname" .) "default" .Values.serviceAccount.create) }}
{{- end }}

{{- define "pika-operator.image" -}}
{{- with .Values.image -}}
{{- if .digest }}{{ .repository }}@{{ .digest }}{{ else }}{{ .repository }}:{{ .tag | default $.Chart.AppVersion }}{{ end -}}
{{- end -}}
{{- end }}

{{- /* A selector can never change: nothing in it may come from values that people change. Clusters' NetworkPolicies let
the operator in by its name. */ -}}
{{- define "pika-operator.selector" -}}
app.kubernetes.io/name: pika-operator
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: operator
{{- end }}

{{- define "pika-operator.labels" -}}
app.kubernetes.io/name: pika-operator
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
app.kubernetes.io/part-of: pika
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{- /* Takes a list of two maps. A field of the second replaces the same field of the first, and null removes it. */ -}}
{{- define "pika-operator.overlay" -}}
{{- $result := first . -}}
{{- range $field, $value := last . -}}
{{- if kindIs "invalid" $value }}{{ $_ := unset $result $field }}{{ else }}{{ $_ := set $result $field $value }}{{ end -}}
{{- end -}}
{{ toYaml $result }}
{{- end }}

{{- /* The defaults are here and not in values.yaml, so that `helm upgrade --reuse-values` cannot lose them. */ -}}
{{- define "pika-operator.podSecurity" -}}
{{- $defaults := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") -}}
{{- if not .Values.omitUserIds }}{{ $defaults = merge $defaults (dict "runAsUser" 65532 "runAsGroup" 65532) }}{{ end -}}
{{ include "pika-operator.overlay" (list $defaults (.Values.podSecurityContext | default dict)) }}
{{- end }}

{{- define "pika-operator.containerSecurity" -}}
{{- $defaults := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) -}}
{{ include "pika-operator.overlay" (list $defaults (.Values.securityContext | default dict)) }}
{{- end }}

{{- /* Kubernetes waits 300 s before it replaces a pod of a failed machine. A toleration in the values wins over these. */ -}}
{{- define "pika-operator.tolerations" -}}
{{- $given := .Values.tolerations | default list -}}
{{- $all := $given -}}
{{- range $taint := list "node.kubernetes.io/not-ready" "node.kubernetes.io/unreachable" -}}
{{- $isCovered := false -}}
{{- range $given -}}
{{- if and (has (.key | default "") (list "" $taint)) (has (.effect | default "") (list "" "NoExecute")) }}{{ $isCovered = true }}{{ end -}}
{{- end -}}
{{- if not $isCovered }}{{ $all = append $all (dict "key" $taint "operator" "Exists" "effect" "NoExecute" "tolerationSeconds" 5) }}{{ end -}}
{{- end -}}
{{ toYaml $all }}
{{- end }}

{{- /* NODE_OPTIONS makes V8 collect garbage before the memory limit is reached. The rest is for code and buffers. */ -}}
{{- define "pika-operator.env" -}}
{{- $env := .Values.env | default list -}}
{{- $needsHeapLimit := ((.Values.resources).limits).memory -}}
{{- range $env }}{{ if eq .name "NODE_OPTIONS" }}{{ $needsHeapLimit = false }}{{ end }}{{ end -}}
{{- if $needsHeapLimit }}{{ $env = prepend $env (dict "name" "NODE_OPTIONS" "value" "--max-old-space-size-percentage=60") }}{{ end -}}
{{- with $env }}{{ toYaml . }}{{ end -}}
{{- end }}

{{- /* The version of a definition that is live and newer than the chart's, or nothing. Without a server: nothing. */ -}}
{{- define "pika-operator.newerCrd" -}}
{{- $live := lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" .name -}}
{{- $liveVersion := dig "metadata" "labels" "app.kubernetes.io/version" "" ($live | default dict) -}}
{{- if $liveVersion -}}
{{- if gt (semver .version | (semver $liveVersion).Compare) 0 }}{{ $liveVersion }}{{ end -}}
{{- end -}}
{{- end }}
