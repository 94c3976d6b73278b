{{- /* A CPU quantity or a ratio, in thousandths. */ -}}
{{- define "pika-operator.millis" -}}
{{- if hasSuffix "m" (toString .) }}{{ trimSuffix "m" . }}{{ else }}{{ mulf . 1000 | int64 }}{{ end }}
{{- end }}

{{- /* The operator's resources, with the default CPU request raised to what the namespace's LimitRanges demand.
A forbidden lookup would fail the installation. Whoever may create the chart's roles may also list LimitRanges. */ -}}
{{- define "pika-operator.resources" -}}
{{- $resources := deepCopy (.Values.resources | default dict) }}
{{- if and .Values.rbac.create (eq (dig "requests" "cpu" "" $resources | toString) "100m") (not (dig "limits" "cpu" "" $resources)) }}
{{- $request := 100 }}
{{- $limit := 0 }}
{{- $ratio := 0 }}
{{- range (lookup "v1" "LimitRange" .Release.Namespace "").items }}
{{- range .spec.limits }}
{{- $request = max $request (include "pika-operator.millis" (dig "min" "cpu" 0 .)) }}
{{- $limit = max $limit (include "pika-operator.millis" (dig "default" "cpu" 0 .)) }}
{{- with dig "maxLimitRequestRatio" "cpu" "" . }}
{{- $own := include "pika-operator.millis" . | int64 }}
{{- $ratio = min $own ($ratio | default $own) }}
{{- end }}
{{- end }}
{{- end }}
{{- if $ratio }}{{ $request = max $request (divf (mul $limit 1000) $ratio | ceil) }}{{ end }}
{{- $_ := set $resources.requests "cpu" (printf "%dm" $request) }}
{{- end }}
{{- toYaml $resources }}
{{- end }}
