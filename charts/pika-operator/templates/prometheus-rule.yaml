{{- with .Values.monitoring.prometheusRule }}
{{- if .enabled }}
{{- $ours := printf "namespace=%q,service=%q" $.Release.Namespace (include "pika-operator.fullname" $) }}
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
            summary: No Pika operator acts.
            description: >-
              Clusters go on serving; nothing is created, changed or healed meanwhile. It renews the certificates between their
              processes, too: the first ends 30 days later at the earliest.
        - alert: PikaOperatorReconcilesFail
          expr: sum by (controller) (increase(controller_runtime_reconcile_errors_total{ {{- $ours -}} }[15m])) > 3
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: Reconciles of {{ "{{ $labels.controller }}" }} fail again and again.
            description: The operator's log names the cluster and why.
        - alert: PikaOperatorForbidden
          expr: >-
            sum by (verb, resource) (increase(pika_operator_api_requests_total{ {{- $ours -}} ,code="403"}[15m])) > 0
            {{- if ne $.Values.rbac.secrets "watch" }}
            unless sum by (verb, resource) (pika_operator_api_requests_total{ {{- $ours -}} ,verb=~"list|watch",resource="secrets"})
            {{- end }}
          # Longer than a namespace takes to end, in which nothing new may be created.
          for: 30m
          labels: {severity: warning}
          annotations:
            summary: The operator may not {{ "{{ $labels.verb }} {{ $labels.resource }}" }}.
            description: Compare its roles with the chart's.
        - alert: PikaOperatorCacheStale
          expr: sum by (resource) (increase(pika_operator_cache_failures_total{ {{- $ours -}} ,code!="403"}[15m])) > 15
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: Lists and watches of {{ "{{ $labels.resource }}" }} fail again and again.
        - alert: PikaCertificatesEnd
          # They are renewed when 30 days are left. An operator that leads no more keeps what it saw last.
          expr: max by (cluster_namespace, cluster) (pika_operator_certificate_expiry_timestamp_seconds{ {{- $ours -}} }) - time() < 14 * 86400
          for: 1h
          labels: {severity: warning}
          annotations:
            summary: Inner certificates of {{ "{{ $labels.cluster_namespace }}/{{ $labels.cluster }}" }} end in less than two weeks.
            description: The condition CertificatesValid of the PikaCluster says what keeps them from being renewed.
    # Of nodes and managers, where Prometheus scrapes them. A manager that does not lead counts nothing: its counts are 0.
    - name: pika
      rules:
        - alert: PikaSlotsWithoutLeader
          expr: max by (namespace, pika_io_cluster) (pika_manager_slots_without_leader_count) > 0
          # Longer than a planned restart of a node takes as a rule.
          for: 2m
          labels: {severity: critical}
          annotations:
            summary: "{{ "{{ $value }}" }} slots of {{ "{{ $labels.namespace }}/{{ $labels.pika_io_cluster }}" }} are not served: nobody leads them."
            description: A node that leads them is away, or their table has no place yet. The conditions Ready and Available of the PikaCluster say which, and whether a person must decide.
        - alert: PikaFailoverBlocked
          expr: max by (namespace, pika_io_cluster) (pika_manager_failovers_blocked_count) > 0
          for: 2m
          labels: {severity: critical}
          annotations:
            summary: A node of {{ "{{ $labels.namespace }}/{{ $labels.pika_io_cluster }}" }} has failed, and no follower takes over by itself.
            description: The condition Available of the PikaCluster says what a person must do.
        - alert: PikaWritesRefused
          expr: max by (namespace, pika_io_cluster) (pika_manager_slots_refusing_writes_count) > 0
          for: 2m
          labels: {severity: critical}
          annotations:
            summary: Slots of {{ "{{ $labels.namespace }}/{{ $labels.pika_io_cluster }}" }} have fewer followers in sync than minInSyncReplicas.
            description: Bring the missing node back, or lower minInSyncReplicas of the PikaTable.
        - alert: PikaNodeWithoutLease
          expr: pika_node_lease_held == 0 and pika_node_replicas_leading > 0
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: Node {{ "{{ $labels.namespace }}/{{ $labels.pod }}" }} may not serve the slots that it leads.
            description: It reaches neither a manager nor half of the other nodes.
        - alert: PikaFailoversRepeat
          expr: sum by (namespace, pika_io_cluster) (increase(pika_manager_failovers_total[1h])) > 3
          labels: {severity: warning}
          annotations:
            summary: Nodes of {{ "{{ $labels.namespace }}/{{ $labels.pika_io_cluster }}" }} fail again and again.
            description: The condition FailedOver of the PikaCluster names them.
        - alert: PikaMovesBlocked
          expr: max by (namespace, pika_io_cluster) (pika_manager_move_obstacles_count) > 0
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: Replicas of {{ "{{ $labels.namespace }}/{{ $labels.pika_io_cluster }}" }} cannot move to where they should be.
            description: The condition Balanced of the PikaCluster says what is in the way, and what to do.
        - alert: PikaSlotsLost
          expr: max by (namespace, pika_io_cluster) (pika_manager_slots_lost_count) > 0
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: "{{ "{{ $value }}" }} slots of {{ "{{ $labels.namespace }}/{{ $labels.pika_io_cluster }}" }} are lost: all nodes that had their data are retired."
            description: Nobody leads them until pika accept-loss lets them start again empty. The condition DataAtRisk of the PikaCluster has more.
        - alert: PikaNoManagerLeads
          # Also of a cluster whose pods are known, while none of its managers can be read.
          expr: >-
            max by (namespace, pika_io_cluster) (pika_manager_is_leading) == 0
            or group by (namespace, pika_io_cluster) (up{pika_io_cluster!=""})
            unless max by (namespace, pika_io_cluster) (pika_manager_is_leading)
          for: 5m
          labels: {severity: critical}
          annotations:
            summary: No manager of {{ "{{ $labels.namespace }}/{{ $labels.pika_io_cluster }}" }} leads, or none can be read.
            description: >-
              Nodes serve on with the leaders that they have; nothing is placed or healed, and the alerts about slots and missing
              nodes are silent meanwhile. The managers' /readyz says why; look at etcd first.
        - alert: PikaNodesMissing
          expr: >-
            max by (namespace, pika_io_cluster) (pika_manager_nodes_alive_count)
            < max by (namespace, pika_io_cluster) (pika_manager_nodes_desired_count)
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "{{ "{{ $value }}" }} nodes of {{ "{{ $labels.namespace }}/{{ $labels.pika_io_cluster }}" }} are alive, fewer than it should have."
        - alert: PikaSlotsUnderReplicated
          expr: max by (namespace, pika_io_cluster) (pika_manager_slots_under_replicated_count) > 0
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: "{{ "{{ $value }}" }} slots of {{ "{{ $labels.namespace }}/{{ $labels.pika_io_cluster }}" }} have fewer replicas in sync than they should."
        - alert: PikaNodeNotReady
          # Of nodes that can be read; PikaNodesMissing has the others.
          expr: pika_node_ready == 0
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: Node {{ "{{ $labels.namespace }}/{{ $labels.pod }}" }} does not serve clients.
        - alert: PikaWritesLost
          # A node may set writes aside before it is read for the first time: then there is no increase.
          expr: >-
            increase(pika_node_lost_entries_total[15m]) > 0
            or (pika_node_lost_entries_total > 0 unless pika_node_lost_entries_total offset 15m)
          labels: {severity: critical}
          annotations:
            summary: Node {{ "{{ $labels.namespace }}/{{ $labels.pod }}" }} set writes aside that a new leader never had.
            description: Its directory lost-writes has them; `pika lost-writes` shows them.
        - alert: PikaProcessCertificateEnds
          # What a process itself has: also where no operator acts, or it does not understand the cluster's spec.
          expr: min by (namespace, pika_io_cluster) (pika_inner_tls_certificate_expiry_seconds) < 14 * 86400
          for: 1h
          labels: {severity: critical}
          annotations:
            summary: Processes of {{ "{{ $labels.namespace }}/{{ $labels.pika_io_cluster }}" }} refuse each other in less than two weeks.
            description: Their certificates end, and no operator renews them. The condition Ready of the PikaCluster says why, where one acts.
        - alert: PikaWritesSlowed
          expr: pika_node_write_delay_seconds > 0.01
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: Node {{ "{{ $labels.namespace }}/{{ $labels.pod }}" }} slows writes down because its disk falls behind.
{{- end }}
{{- end }}
