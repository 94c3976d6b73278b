{{- /* Admits the test pod while the test runs. If the operator creates no policy, this one would lock all other pods out. */ -}}
{{- $policy := .Values.cluster.spec.networkPolicy | default dict -}}
{{- if and (kindIs "slice" $policy.clients) (ne (toString $policy.enabled) "false") -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  # The test pod has the same name, because some versions of `helm test --logs` read a pod's log for every hook.
  name: {{ include "pika.cluster" . }}-pika-test
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "pika.labels" (list . dict) | nindent 4 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
spec:
  podSelector:
    matchLabels:
      pika.io/cluster: {{ include "pika.cluster" . | quote }}
      app.kubernetes.io/component: node
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: pika
              app.kubernetes.io/instance: {{ .Release.Name | quote }}
              app.kubernetes.io/component: test
      # With spec.service.announce, the Service can lead to the port for external clients. Istio's ambient mode tunnels to 15008.
      ports: [{port: 6379, protocol: TCP}, {port: 9224, protocol: TCP}, {port: 15008, protocol: TCP}]
{{- end }}
