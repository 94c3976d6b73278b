{{- $cluster := include "pika.cluster" . -}}
{{- $spec := .Values.cluster.spec -}}
{{- $test := .Values.test -}}
{{- $nodes := ($spec.nodes).podTemplate | default dict -}}
{{- $tables := include "pika.tables" . | fromYaml -}}
{{- $files := dict -}}
{{- /* Generated Secrets are optional, because tables and clusters from before 0.8.0 have none. */ -}}
{{- range $table, $entry := $tables -}}
{{- with include "pika.passwordRef" (list $ $table $entry) | fromYaml }}{{ $_ := set $files (printf "%s.password" $table) . }}{{ end -}}
{{- end -}}
{{- if ne (include "pika.tlsMode" .) "Disabled" -}}
{{- $_ := set $files "server.crt" (dict "name" (printf "%s-tls-clients" $cluster) "key" "tls.crt" "isGenerated" (not ($spec.tls).mode)) -}}
{{- with $test.clientCertificateSecret -}}
{{- $_ := set $files "client.crt" (dict "name" . "key" "tls.crt") -}}
{{- $_ := set $files "client.key" (dict "name" . "key" "tls.key") -}}
{{- end -}}
{{- end -}}
{{- $settings := dict
  "host" (include "pika.host" .)
  "port" 6379
  "directory" "/secrets"
  "tables" (keys $tables | sortAlpha)
  "needsCertificate" (not (empty ($spec.tls).clientCertificates))
  "timeoutSeconds" $test.timeoutSeconds -}}
# The pod stays after the test, for `helm test --logs`.
apiVersion: v1
kind: Pod
metadata:
  name: {{ $cluster }}-pika-test
  namespace: {{ .Release.Namespace | quote }}
  {{- $labels := merge (dict "app.kubernetes.io/component" "test") ($test.podLabels | default dict) }}
  labels: {{- include "pika.labels" (list . $labels) | nindent 4 }}
  {{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation" }}
  annotations: {{- merge $hook ($test.podAnnotations | default dict) | toYaml | nindent 4 }}
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  {{- with pick $nodes "imagePullSecrets" "nodeSelector" "tolerations" }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  activeDeadlineSeconds: {{ add $test.timeoutSeconds 180 }}
  terminationGracePeriodSeconds: 1
  # The image has a numeric user. The pod names none, so that OpenShift can assign one.
  securityContext:
    runAsNonRoot: true
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: test
      image: {{ $spec.image | default (printf "%s:%s" $test.image.repository ($test.image.tag | default .Chart.AppVersion)) | quote }}
      imagePullPolicy: {{ $nodes.imagePullPolicy | default "IfNotPresent" }}
      command: [/usr/local/bin/node]
      args:
        - --input-type=module
        - --eval
        - | {{- .Files.Get "files/check-tables.mjs" | trim | nindent 10 }}
        - {{ toJson $settings | quote }}
      # AKS Automatic refuses a container without both probes.
      {{- range list "readinessProbe" "livenessProbe" }}
      {{ . }}:
        exec: {command: [/usr/local/bin/node, --version]}
        periodSeconds: 30
        timeoutSeconds: 30
      {{- end }}
      # Requests equal limits, which satisfies any ratio of a LimitRange.
      resources:
        requests: {cpu: 250m, memory: 128Mi}
        limits: {cpu: 250m, memory: 128Mi}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
  {{- with $files }}
      volumeMounts: [{name: secrets, mountPath: /secrets, readOnly: true}]
  volumes:
    - name: secrets
      projected:
        sources:
          {{- range $path, $secret := . }}
          - secret:
              name: {{ $secret.name | quote }}
              items: [{key: {{ $secret.key | quote }}, path: {{ $path | quote }}}]
              {{- if $secret.isGenerated }}
              optional: true
              {{- end }}
          {{- end }}
  {{- end }}
