{{- with .Values.monitoring.prometheusRule }}
{{- if .enabled }}
{{- $ours := printf "namespace=%q,service=%q" $.Release.Namespace (include "pika-operator.fullname" $) }}
{{- $base := $.Values.monitoring.runbookBaseUrl | default "" | trimSuffix "/" }}
{{- if $base }}{{ $base = printf "%s/" $base }}{{ end }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "pika-operator.fullname" $ }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- with .labels }}{{ toYaml . | nindent 4 }}{{ end }}
    {{- include "pika-operator.labels" $ | nindent 4 }}
spec:
  groups:
    - name: pika-operator
      rules:
        - alert: PikaOperatorAbsent
          expr: absent(leader_election_master_status{ {{- $ours -}} } == 1)
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: No Pika operator is active.
            description: >-
              Clusters keep serving, but their status is stale and changes are not applied. Only the operator renews internal TLS
              certificates, and the first can expire after 30 days.
            runbook_url: {{ $base }}docs/operations/troubleshoot.md#pikaoperatorabsent
        - alert: PikaOperatorReconcilesFail
          expr: sum by (controller) (increase(controller_runtime_reconcile_errors_total{ {{- $ours -}} }[15m])) > 3
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: Reconciles of {{ "{{ $labels.controller }}" }} keep failing.
            description: The operator's log names the cluster and the error.
            runbook_url: {{ $base }}docs/operations/troubleshoot.md#pikaoperatorreconcilesfail
        - alert: PikaOperatorForbidden
          expr: >-
            sum by (verb, resource) (increase(pika_operator_api_requests_total{ {{- $ours -}} ,code="403"}[15m])) > 0
            {{- if ne $.Values.rbac.secrets "watch" }}
            unless sum by (verb, resource) (pika_operator_api_requests_total{ {{- $ours -}} ,verb=~"list|watch",resource="secrets"})
            {{- end }}
          # Longer than the deletion of a namespace, during which creates in it are forbidden.
          for: 30m
          labels: {severity: warning}
          annotations:
            summary: The operator lacks permission to {{ "{{ $labels.verb }} {{ $labels.resource }}" }}.
            description: Compare its roles with the chart's.
            runbook_url: {{ $base }}docs/operations/troubleshoot.md#pikaoperatorforbidden
        - alert: PikaOperatorCacheStale
          expr: sum by (resource) (increase(pika_operator_cache_failures_total{ {{- $ours -}} ,code!="403"}[15m])) > 15
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: Lists and watches of {{ "{{ $labels.resource }}" }} keep failing.
            runbook_url: {{ $base }}docs/operations/troubleshoot.md#pikaoperatorcachestale
        - alert: PikaCertificatesEnd
          # Certificates are renewed when 30 days are left. An operator that became a standby keeps its last value.
          expr: max by (cluster_namespace, cluster) (pika_operator_certificate_expiry_timestamp_seconds{ {{- $ours -}} }) - time() < 14 * 86400
          for: 1h
          labels: {severity: warning}
          annotations:
            summary: Internal TLS certificates of {{ "{{ $labels.cluster_namespace }}/{{ $labels.cluster }}" }} expire in less than two weeks.
            description: The condition CertificatesValid of the PikaCluster says why they are not renewed.
            runbook_url: {{ $base }}docs/operations/troubleshoot.md#pikacertificatesend
    {{- /* The alerts about clusters, which the operator also makes for spec.monitoring. */}}
    {{- $.Files.Get "files/alerts.yaml" | replace "$RUNBOOK_BASE/" $base | trim | nindent 4 }}
{{- end }}
{{- end }}
