{{- if .Values.networkPolicy.enabled }}
{{- with .Values.networkPolicy }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "pika-operator.fullname" $ }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "pika-operator.labels" $ | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "pika-operator.selector" $ | nindent 6 }}
  policyTypes: [Ingress{{ if .restrictEgress }}, Egress{{ end }}]
  ingress:
    - ports:
        - {protocol: TCP, port: 9240}
        # The tunnel of Istio's ambient mode.
        - {protocol: TCP, port: 15008}
      {{- if .metricsFrom }}
      from:
        {{- toYaml .metricsFrom | nindent 8 }}
        # The source of probes in Istio's ambient mode.
        - ipBlock: {cidr: 169.254.7.127/32}
        # `helm test`.
        - podSelector:
            matchLabels:
              app.kubernetes.io/instance: {{ $.Release.Name | quote }}
              app.kubernetes.io/component: test
      {{- end }}
  {{- if .restrictEgress }}
  egress:
    - ports:
        - {protocol: UDP, port: 53}
        - {protocol: TCP, port: 53}
    # OpenShift's DNS pods listen on 5353, and a policy sees the port of the pod, not that of the Service.
    - ports:
        - {protocol: UDP, port: 5353}
        - {protocol: TCP, port: 5353}
      to:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: openshift-dns}
    # The API server has no pods that a policy could select.
    - ports:
        {{- range .apiServerPorts }}
        - {protocol: TCP, port: {{ . }}}
        {{- end }}
    - ports:
        - {protocol: TCP, port: 9230}
        - {protocol: TCP, port: 15008}
      to:
        - namespaceSelector: {}
          podSelector:
            matchLabels:
              app.kubernetes.io/managed-by: pika-operator
              app.kubernetes.io/component: manager
  {{- end }}
{{- end }}
{{- end }}
