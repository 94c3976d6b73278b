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
            summary: No Pika operator is active.
            description: >-
              Clusters keep serving, but their status is stale and changes are not applied. Only the operator renews internal TLS
              certificates, and the first can expire after 30 days.
        - alert: PikaOperatorReconcilesFail
          expr: sum by (controller) (increase(controller_runtime_reconcile_errors_total{ {{- $ours -}} }[15m])) > 3
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: Reconciles of {{ "{{ $labels.controller }}" }} keep failing.
            description: The operator's log names the cluster and the error.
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
        - alert: PikaOperatorCacheStale
          expr: sum by (resource) (increase(pika_operator_cache_failures_total{ {{- $ours -}} ,code!="403"}[15m])) > 15
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: Lists and watches of {{ "{{ $labels.resource }}" }} keep failing.
        - alert: PikaCertificatesEnd
          # Certificates are renewed when 30 days are left. An operator that became a standby keeps its last value.
          expr: max by (cluster_namespace, cluster) (pika_operator_certificate_expiry_timestamp_seconds{ {{- $ours -}} }) - time() < 14 * 86400
          for: 1h
          labels: {severity: warning}
          annotations:
            summary: Internal TLS certificates of {{ "{{ $labels.cluster_namespace }}/{{ $labels.cluster }}" }} expire in less than two weeks.
            description: The condition CertificatesValid of the PikaCluster says why they are not renewed.
    # These need the metrics of nodes and managers. A standby manager reports 0 for all counts.
    - name: pika
      rules:
        - alert: PikaSlotsWithoutLeader
          expr: max by (namespace, pika_io_cluster) (pika_manager_slots_without_leader_count) > 0
          # Longer than a typical planned restart of a node.
          for: 2m
          labels: {severity: critical}
          annotations:
            summary: "{{ "{{ $value }}" }} slots of {{ "{{ $labels.namespace }}/{{ $labels.pika_io_cluster }}" }} have no leader and are unavailable."
            description: Their leader is down, or their table has not been placed yet. The conditions Ready and Available of the PikaCluster say which, and whether you must act.
        - alert: PikaFailoverBlocked
          expr: max by (namespace, pika_io_cluster) (pika_manager_failovers_blocked_count) > 0
          for: 2m
          labels: {severity: critical}
          annotations:
            summary: A node of {{ "{{ $labels.namespace }}/{{ $labels.pika_io_cluster }}" }} has failed, and automatic failover is blocked.
            description: The condition Available of the PikaCluster says what to do.
        - alert: PikaWritesRefused
          expr: max by (namespace, pika_io_cluster) (pika_manager_slots_refusing_writes_count) > 0
          for: 2m
          labels: {severity: critical}
          annotations:
            summary: Slots of {{ "{{ $labels.namespace }}/{{ $labels.pika_io_cluster }}" }} have fewer followers in sync than minInSyncReplicas.
            description: Bring the missing node back, or lower minInSyncReplicas of the PikaTable.
        - alert: PikaMajorityLost
          expr: max by (namespace, pika_io_cluster) (pika_manager_slots_without_majority_count) > 0
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: Slots of a consistent table in {{ "{{ $labels.namespace }}/{{ $labels.pika_io_cluster }}" }} have lost the majority of their replicas and are unavailable.
            description: Bring the missing nodes back. Only if their data is gone for good, run pika failover with --accept-data-loss.
        - alert: PikaNoLeaderElected
          # Reported by the nodes, so it also fires while no manager leads.
          expr: pika_node_consensus_groups_leaderless > 0
          for: 2m
          labels: {severity: critical}
          annotations:
            summary: Node {{ "{{ $labels.namespace }}/{{ $labels.pod }}" }} knows no leader for slots of a consistent table.
            description: The node is cut off, or the majority of the replicas is down.
        - alert: PikaElectionsRepeat
          # One failure causes an election in each slot that the node led, so this counts five-minute intervals with elections.
          expr: >-
            count_over_time((sum by (namespace, pika_io_cluster) (increase(pika_node_consensus_elections_total[5m])) > 0)[1h:5m]) > 6
          labels: {severity: warning}
          annotations:
            summary: Consistent tables of {{ "{{ $labels.namespace }}/{{ $labels.pika_io_cluster }}" }} keep electing leaders.
            description: Each election pauses its slots. Look for nodes that restart or stall, and for packet loss between the nodes.
        - alert: PikaCommitsSlow
          expr: pika_node_consensus_commit_lag_seconds > 0.5
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: Writes to consistent tables on node {{ "{{ $labels.namespace }}/{{ $labels.pod }}" }} wait more than half a second for a majority.
            description: Check the disks of this node and its followers, and the network between them.
        - alert: PikaDiskSpaceLow
          expr: pika_node_disk_space_low == 1 unless pika_node_disk_full == 1
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: Disk space is low on node {{ "{{ $labels.namespace }}/{{ $labels.pod }}" }}.
            description: Raise spec.nodes.storage.size of the PikaCluster, add nodes or delete data before writes are refused.
        - alert: PikaDiskFull
          expr: pika_node_disk_full == 1
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: The disk of node {{ "{{ $labels.namespace }}/{{ $labels.pod }}" }} is full.
            description: The node refuses writes to the slots that it leads. Raise spec.nodes.storage.size of the PikaCluster, add nodes or delete data.
        - alert: PikaDiskWriteFailed
          expr: pika_node_disk_write_failing == 1
          labels: {severity: critical}
          annotations:
            summary: The disk of node {{ "{{ $labels.namespace }}/{{ $labels.pod }}" }} fails writes.
            description: The node's log has the error code. Check the volume and the kernel log of the machine.
        - alert: PikaDataDamaged
          expr: pika_node_data_damaged == 1
          labels: {severity: critical}
          annotations:
            summary: Node {{ "{{ $labels.namespace }}/{{ $labels.pod }}" }} has damaged data.
            description: Commands that need the damaged part fail until the node is replaced. The node's log names the file.
        - alert: PikaNodeWithoutLease
          expr: pika_node_lease_held == 0 and pika_node_replicas_leading > 0
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: Node {{ "{{ $labels.namespace }}/{{ $labels.pod }}" }} has no lease and cannot serve the slots that it leads.
            description: The node can reach neither a manager nor half of the other nodes.
        - alert: PikaFailoversRepeat
          expr: sum by (namespace, pika_io_cluster) (increase(pika_manager_failovers_total[1h])) > 3
          labels: {severity: warning}
          annotations:
            summary: Nodes of {{ "{{ $labels.namespace }}/{{ $labels.pika_io_cluster }}" }} keep failing.
            description: The condition FailedOver of the PikaCluster names them.
        - alert: PikaMovesBlocked
          expr: max by (namespace, pika_io_cluster) (pika_manager_move_obstacles_count) > 0
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: Replicas of {{ "{{ $labels.namespace }}/{{ $labels.pika_io_cluster }}" }} cannot be moved.
            description: The condition Balanced of the PikaCluster names the blocker and the remedy.
        - alert: PikaSlotsLost
          expr: max by (namespace, pika_io_cluster) (pika_manager_slots_lost_count) > 0
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: "{{ "{{ $value }}" }} slots of {{ "{{ $labels.namespace }}/{{ $labels.pika_io_cluster }}" }} are lost, because all nodes that had their data are retired."
            description: They stay unavailable until pika accept-loss recreates them empty. The condition DataAtRisk of the PikaCluster has details.
        - alert: PikaNoManagerLeads
          # Also fires if Prometheus knows a cluster's pods but can scrape none of its managers.
          expr: >-
            max by (namespace, pika_io_cluster) (pika_manager_is_leading) == 0
            or group by (namespace, pika_io_cluster) (up{pika_io_cluster!=""})
            unless max by (namespace, pika_io_cluster) (pika_manager_is_leading)
          for: 5m
          labels: {severity: critical}
          annotations:
            summary: No manager of {{ "{{ $labels.namespace }}/{{ $labels.pika_io_cluster }}" }} is the leader, or none can be scraped.
            description: >-
              Nodes keep serving, but there is no placement and no failover of asynchronous tables, and the alerts for slots and missing nodes cannot fire.
              The managers' /readyz gives the reason. Check etcd first.
        - alert: PikaNodesMissing
          expr: >-
            max by (namespace, pika_io_cluster) (pika_manager_nodes_alive_count)
            < max by (namespace, pika_io_cluster) (pika_manager_nodes_desired_count)
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "{{ "{{ $value }}" }} nodes of {{ "{{ $labels.namespace }}/{{ $labels.pika_io_cluster }}" }} are alive, fewer than desired."
        - alert: PikaSlotsUnderReplicated
          expr: max by (namespace, pika_io_cluster) (pika_manager_slots_under_replicated_count) > 0
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: "{{ "{{ $value }}" }} slots of {{ "{{ $labels.namespace }}/{{ $labels.pika_io_cluster }}" }} have fewer replicas in sync than desired."
        - alert: PikaNodeNotReady
          # Covers nodes that can be scraped. PikaNodesMissing covers the others.
          expr: pika_node_ready == 0
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: Node {{ "{{ $labels.namespace }}/{{ $labels.pod }}" }} does not serve clients.
        - alert: PikaWritesLost
          # A node can record lost writes before its first scrape, and then the counter shows no increase.
          expr: >-
            increase(pika_node_lost_entries_total[15m]) > 0
            or (pika_node_lost_entries_total > 0 unless pika_node_lost_entries_total offset 15m)
          labels: {severity: critical}
          annotations:
            summary: Node {{ "{{ $labels.namespace }}/{{ $labels.pod }}" }} had writes that were lost in a failover.
            description: The writes are saved in the node's directory lost-writes. `pika lost-writes` shows them.
        - alert: PikaProcessCertificateEnds
          # Reported by the processes themselves, so it also fires if no operator is active or the spec is invalid.
          expr: min by (namespace, pika_io_cluster) (pika_inner_tls_certificate_expiry_seconds) < 14 * 86400
          for: 1h
          labels: {severity: critical}
          annotations:
            summary: The internal TLS certificates in use in {{ "{{ $labels.namespace }}/{{ $labels.pika_io_cluster }}" }} expire in less than two weeks.
            description: The cluster's processes will then refuse each other. If an operator is active, the condition Ready of the PikaCluster says why it does not renew them.
        - alert: PikaBackupFailing
          expr: max by (namespace, pika_io_cluster) (pika_manager_backup_is_failing) > 0
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: The backup of {{ "{{ $labels.namespace }}/{{ $labels.pika_io_cluster }}" }} fails or is behind.
            description: The condition BackupHealthy of the PikaCluster names the cause and the remedy.
        - alert: PikaBackupStale
          # The timestamp is 0 while nothing is known to be restorable, so this also covers a backup that never starts.
          expr: >-
            time() - max by (namespace, pika_io_cluster) (pika_manager_backup_restorable_until_timestamp_seconds) > 900
            and max by (namespace, pika_io_cluster) (pika_manager_backup_is_enabled)
            > max by (namespace, pika_io_cluster) (pika_manager_backup_is_healthy)
          for: 45m
          labels: {severity: critical}
          annotations:
            summary: The last hour of {{ "{{ $labels.namespace }}/{{ $labels.pika_io_cluster }}" }} cannot be restored.
            description: The field status.backup of the PikaCluster shows what can be restored, and its condition BackupHealthy says why it ends there.
        - alert: PikaBackupGap
          expr: time() - max by (namespace, pika_io_cluster) (pika_manager_backup_last_gap_timestamp_seconds) < 3600
          labels: {severity: warning}
          annotations:
            summary: A span of time is missing from the backup of {{ "{{ $labels.namespace }}/{{ $labels.pika_io_cluster }}" }}.
            description: Moments before and after it can be restored. pika status names the table and the span.
        - alert: PikaRestoreFailed
          expr: max by (namespace, pika_io_cluster) (pika_manager_restores_failed_count) > 0
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: The restore of a table in {{ "{{ $labels.namespace }}/{{ $labels.pika_io_cluster }}" }} has stopped, and the table is closed to clients.
            description: The status of the PikaTable and pika status name the cause.
        - alert: PikaTableNearlyFull
          # Every node reports the figures of the whole cluster. A cache is meant to be at its limit.
          expr: >-
            max by (namespace, pika_io_cluster, table) (pika_table_used_bytes / pika_table_quota_bytes) > 0.9
            unless max by (namespace, pika_io_cluster, table) (pika_table_evicting + pika_table_full) > 0
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: Table {{ "{{ $labels.table }}" }} of {{ "{{ $labels.namespace }}/{{ $labels.pika_io_cluster }}" }} has used more than 90 % of its quota.
            description: Delete keys or raise spec.quota.maxBytes. At the limit, writes that grow the table get OOM.
            runbook: docs/operations/quotas.md#limit-the-size
        - alert: PikaTableFull
          # Clients that delete and write in turn can keep the gauge at 0 whenever it is scraped.
          expr: >-
            max by (namespace, pika_io_cluster, table) (pika_table_full) > 0
            or sum by (namespace, pika_io_cluster, table) (increase(pika_table_refused_writes_total[2m])) > 0
          for: 5m
          labels: {severity: critical}
          annotations:
            summary: Table {{ "{{ $labels.table }}" }} of {{ "{{ $labels.namespace }}/{{ $labels.pika_io_cluster }}" }} is at its quota and refuses writes with OOM.
            description: Reads and deletions still work. Delete keys or raise spec.quota.maxBytes.
            runbook: docs/operations/quotas.md#limit-the-size
        - alert: PikaTableThrottled
          expr: max by (namespace, pika_io_cluster, table) (rate(pika_table_throttled_seconds_total[5m])) > 0.5
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: Commands of table {{ "{{ $labels.table }}" }} of {{ "{{ $labels.namespace }}/{{ $labels.pika_io_cluster }}" }} are delayed by its quota for more than half of the time.
            description: Clients get no errors, but wait longer. Reduce their load or raise spec.quota.maxOpsPerSecond.
            runbook: docs/operations/quotas.md#limit-the-commands
        - alert: PikaWritesSlowed
          expr: pika_node_write_delay_seconds > 0.01
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: Node {{ "{{ $labels.namespace }}/{{ $labels.pod }}" }} is throttling writes because its disk cannot keep up.
{{- end }}
{{- end }}
