# For metrics and `helm test`. Clients of a cluster do not use this Service.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "pika-operator.fullname" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "pika-operator.labels" . | nindent 4 }}
    app.kubernetes.io/component: operator
spec:
  selector: {{- include "pika-operator.selector" . | nindent 4 }}
  ports:
    - {name: http, port: 9240, targetPort: http, protocol: TCP, appProtocol: http}
