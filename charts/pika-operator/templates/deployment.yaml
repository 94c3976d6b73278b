apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "pika-operator.fullname" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "pika-operator.labels" . | nindent 4 }}
    app.kubernetes.io/component: operator
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels: {{- include "pika-operator.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
        {{- include "pika-operator.selector" . | nindent 8 }}
      {{- $evictable := dict "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes" "tmp" }}
      annotations: {{- include "pika-operator.overlay" (list $evictable (.Values.podAnnotations | default dict)) | nindent 8 }}
    spec:
      serviceAccountName: {{ include "pika-operator.serviceAccount" . | quote }}
      automountServiceAccountToken: true
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . | quote }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      tolerations: {{- include "pika-operator.tolerations" . | nindent 8 }}
      {{- if .Values.affinity }}
      affinity: {{- toYaml .Values.affinity | nindent 8 }}
      {{- else if gt (int .Values.replicas) 1 }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "pika-operator.selector" . | nindent 20 }}
                # Ignore the pods that a rollout is replacing, or both new pods could end up on one machine.
                matchLabelKeys: [pod-template-hash]
      {{- end }}
      # Long enough to finish running reconciles and release the Lease.
      terminationGracePeriodSeconds: 30
      securityContext: {{- include "pika-operator.podSecurity" . | nindent 8 }}
      containers:
        - name: operator
          image: {{ include "pika-operator.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - operator
            - --image={{ .Values.operandImage | default (include "pika-operator.image" .) }}
            - --etcd-image={{ .Values.etcdImage }}
            {{- range .Values.watchNamespaces }}
            - --watch-namespace={{ . }}
            {{- end }}
            - --lease-name={{ include "pika-operator.fullname" . }}
            # Empty: all IPv4 and IPv6 addresses.
            - --http-host=
            - --http-port=9240
            - --cluster-domain={{ .Values.clusterDomain }}
            - --log-level={{ .Values.logLevel }}
            {{- if .Values.omitUserIds }}
            - --omit-user-ids=true
            {{- end }}
            {{- if kindIs "bool" .Values.rbac.readNodes }}
            - --read-nodes={{ .Values.rbac.readNodes }}
            {{- end }}
            {{- with .Values.monitoring }}
            {{- if ternary .perCluster ($.Capabilities.APIVersions.Has "security.openshift.io/v1") (kindIs "bool" .perCluster) }}
            - --cluster-service-monitors={{ .podMonitor.enabled }}
            - --cluster-prometheus-rules={{ .prometheusRule.enabled }}
            {{- end }}
            {{- end }}
            {{- with .Values.monitoring.runbookBaseUrl }}
            - --runbook-base-url={{ . }}
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ . | quote }}
            {{- end }}
          {{- with include "pika-operator.env" . }}
          env: {{- . | nindent 12 }}
          {{- end }}
          ports:
            - {name: http, containerPort: 9240, protocol: TCP}
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
            timeoutSeconds: 5
          resources: {{- include "pika-operator.resources" . | nindent 12 }}
          securityContext: {{- include "pika-operator.containerSecurity" . | nindent 12 }}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: tmp
          emptyDir: {}
