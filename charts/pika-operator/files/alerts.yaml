# Written by `make docs` from operator/resources/monitoring/alerts.ts.
- name: pika
  rules:
    - alert: PikaSlotsWithoutLeader
      expr: max by (namespace, pika_io_cluster) (pika_manager_slots_without_leader_count) > 0 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 2m
      labels:
        severity: critical
      annotations:
        summary: "{{ $value }} slots of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} have no leader and are unavailable."
        description: Their leader is down, or their table has not been placed yet. The conditions Ready and Available of the PikaCluster say which, and whether you must act.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikaslotswithoutleader
    - alert: PikaFailoverBlocked
      expr: max by (namespace, pika_io_cluster) (pika_manager_failovers_blocked_count) > 0 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 2m
      labels:
        severity: critical
      annotations:
        summary: A node of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} has failed, and automatic failover is blocked.
        description: The condition Available of the PikaCluster says what to do.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikafailoverblocked
    - alert: PikaWritesRefused
      expr: max by (namespace, pika_io_cluster) (pika_manager_slots_refusing_writes_count) > 0 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 2m
      labels:
        severity: critical
      annotations:
        summary: Slots of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} have fewer followers in sync than minInSyncReplicas.
        description: Bring the missing node back, or lower minInSyncReplicas of the PikaTable.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikawritesrefused
    - alert: PikaMajorityLost
      expr: max by (namespace, pika_io_cluster) (pika_manager_slots_without_majority_count) > 0 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 1m
      labels:
        severity: critical
      annotations:
        summary: Slots of a consistent table in {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} have lost the majority of their replicas and are unavailable.
        description: Bring the missing nodes back. Only if their data is gone for good, run pika failover with --accept-data-loss.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikamajoritylost
    - alert: PikaSlotsLost
      expr: max by (namespace, pika_io_cluster) (pika_manager_slots_lost_count) > 0 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 1m
      labels:
        severity: critical
      annotations:
        summary: "{{ $value }} slots of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} are lost, because all nodes that had their data are retired."
        description: They stay unavailable until pika accept-loss recreates them empty. The condition DataAtRisk of the PikaCluster has details.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikaslotslost
    - alert: PikaPeerUnreachable
      expr: max by (namespace, pika_io_cluster) (pika_manager_peer_links_broken_count) > 0 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 1m
      labels:
        severity: critical
      annotations:
        summary: Nodes of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} cannot reach a leader, and commands that they must forward there fail.
        description: The condition Ready of the PikaCluster names the nodes. Check DNS, NetworkPolicies and port 9222.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikapeerunreachable
    - alert: PikaNoManagerLeads
      expr: (max by (namespace, pika_io_cluster) (pika_manager_is_leading) == 0 or group by (namespace, pika_io_cluster) (up{pika_io_cluster!=""}) unless max by (namespace, pika_io_cluster) (pika_manager_is_leading)) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 5m
      labels:
        severity: critical
      annotations:
        summary: No manager of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} is the leader, or none can be scraped.
        description: Nodes keep serving, but there is no placement and no failover of asynchronous tables, and the alerts for slots and missing nodes cannot fire. The managers' /readyz gives the reason. Check etcd first.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikanomanagerleads
    - alert: PikaNodesMissing
      expr: max by (namespace, pika_io_cluster) (pika_manager_nodes_alive_count) < max by (namespace, pika_io_cluster) (pika_manager_nodes_desired_count) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: "{{ $value }} nodes of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} are alive, fewer than desired."
        description: Look for crashed, pending or isolated pods.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikanodesmissing
    - alert: PikaSlotsOnOneCopy
      expr: max by (namespace, pika_io_cluster, member) (pika_manager_slots_on_one_copy_count) > 0 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: "{{ $value }} slots of synchronous tables in {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} run on one copy."
        description: If their leader fails, they stop, and if its disk is lost, so are their latest writes. Bring back the node in the label member, or drain it.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikaslotsononecopy
    - alert: PikaSlotsUnderReplicated
      expr: max by (namespace, pika_io_cluster) (pika_manager_slots_under_replicated_count) > 0 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: "{{ $value }} slots of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} have fewer replicas in sync than desired."
        description: Followers are down or catching up.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikaslotsunderreplicated
    - alert: PikaNoFollowerReady
      expr: max by (namespace, pika_io_cluster) (pika_manager_slots_without_successor_count) > 0 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: No follower is ready to take over {{ $value }} slots of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }}.
        description: If their leader fails, these slots stop. pika status names the followers that are behind.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikanofollowerready
    - alert: PikaDiskFillingUp
      expr: min by (namespace, pika_io_cluster) (pika_manager_node_disk_full_in_seconds > 0) < 259200 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: At the present rate, a disk of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} is full in {{ $value | humanizeDuration }}.
        description: "`pika status` names the nodes. Raise spec.nodes.storage.size or maxSize of the PikaCluster, add nodes or delete data."
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikadiskfillingup
    - alert: PikaFailoversRepeat
      expr: sum by (namespace, pika_io_cluster) (max without (job, service) (increase(pika_manager_failovers_total[1h]))) > 3 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      labels:
        severity: warning
      annotations:
        summary: Nodes of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} keep failing.
        description: The condition FailedOver of the PikaCluster names them.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikafailoversrepeat
    - alert: PikaElectionsRepeat
      expr: count_over_time((sum by (namespace, pika_io_cluster) (max without (job, service) (increase(pika_node_consensus_elections_total[5m]))) > 0)[1h:5m]) > 6 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      labels:
        severity: warning
      annotations:
        summary: Consistent tables of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} keep electing leaders.
        description: Each election pauses its slots. Look for nodes that restart or stall, and for packet loss between the nodes.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikaelectionsrepeat
    - alert: PikaMovesBlocked
      expr: max by (namespace, pika_io_cluster) (pika_manager_move_obstacles_count) > 0 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: Replicas of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} cannot be moved.
        description: The condition Balanced of the PikaCluster names the blocker and the remedy.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikamovesblocked
    - alert: PikaProcessCertificateEnds
      expr: min by (namespace, pika_io_cluster) (pika_inner_tls_certificate_expiry_seconds) < 14 * 86400 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 1h
      labels:
        severity: critical
      annotations:
        summary: The internal TLS certificates in use in {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} expire in less than two weeks.
        description: The cluster's processes will then refuse each other. If an operator is active, the condition Ready of the PikaCluster says why it does not renew them.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikaprocesscertificateends
    - alert: PikaBackupFailing
      expr: max by (namespace, pika_io_cluster) (pika_manager_backup_is_failing) > 0 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: The backup of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} fails or is behind.
        description: The condition BackupHealthy of the PikaCluster names the cause and the remedy.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikabackupfailing
    - alert: PikaBackupStale
      expr: time() - max by (namespace, pika_io_cluster) (pika_manager_backup_restorable_until_timestamp_seconds) > 900 and max by (namespace, pika_io_cluster) (pika_manager_backup_is_enabled) > max by (namespace, pika_io_cluster) (pika_manager_backup_is_healthy) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 45m
      labels:
        severity: critical
      annotations:
        summary: The last hour of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} cannot be restored.
        description: The field status.backup of the PikaCluster shows what can be restored, and its condition BackupHealthy says why it ends there.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikabackupstale
    - alert: PikaBackupGap
      expr: time() - (max by (namespace, pika_io_cluster) (pika_manager_backup_last_gap_timestamp_seconds) > 0) < 3600 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      labels:
        severity: warning
      annotations:
        summary: A span of time is missing from the backup of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }}.
        description: Moments before and after it can be restored. pika status names the table and the span.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikabackupgap
    - alert: PikaBackupDamaged
      expr: time() - (max by (namespace, pika_io_cluster) (pika_manager_backup_last_damage_timestamp_seconds) > 0) < 3600 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      labels:
        severity: critical
      annotations:
        summary: Objects of the backup of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} were deleted or damaged.
        description: The archiver makes new base copies. pika status names an object, and what can no longer be restored.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikabackupdamaged
    - alert: PikaBackupCheckFailed
      expr: max by (namespace, pika_io_cluster) (pika_manager_backup_is_check_failed) > 0 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      labels:
        severity: warning
      annotations:
        summary: The last check of the backup of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} found damage.
        description: pika status shows what can still be restored. The alert ends when a check passes.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikabackupcheckfailed
    - alert: PikaBackupCheckOverdue
      expr: time() > (max by (namespace, pika_io_cluster) (pika_manager_backup_check_deadline_timestamp_seconds) > 0) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: No check of the backup of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} has finished for two periods.
        description: Read the archiver's log. If the archive is too large for its period, raise spec.backup.verifyPeriodHours.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikabackupcheckoverdue
    - alert: PikaRestoreFailed
      expr: max by (namespace, pika_io_cluster) (pika_manager_restores_failed_count) > 0 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: The restore of a table in {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} has stopped, and the table is closed to clients.
        description: The status of the PikaTable and pika status name the cause.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikarestorefailed
    - alert: PikaStandbyFailing
      expr: max by (namespace, pika_io_cluster, table) (pika_manager_standby_failing) > 0 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: The standby table {{ $labels.table }} of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} does not follow its source.
        description: The condition Replicating of the PikaTable and pika status name the cause and the remedy.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikastandbyfailing
    - alert: PikaStandbyLagging
      expr: max by (namespace, pika_io_cluster, table) (pika_manager_standby_lag_seconds) - max by (namespace, pika_io_cluster, table) (pika_manager_standby_delay_seconds) > 300 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: The standby table {{ $labels.table }} of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} is {{ $value | humanizeDuration }} behind its source, beyond its delay.
        description: If the source were lost now, later writes could be lost with it. Check the source's backup and the replicator.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikastandbylagging
    - alert: PikaTableErrors
      expr: sum by (namespace, pika_io_cluster, table) (max without (job, service) (rate(pika_table_errors_total{reason="unavailable"}[2m]))) > 0.02 unless sum by (namespace, pika_io_cluster, table) (max without (job, service) (rate(pika_table_errors_total{reason="unavailable"}[2m]))) <= 0.05 * sum by (namespace, pika_io_cluster, table) (max without (job, service) (rate(pika_table_commands_total[2m]))) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: "{{ $value | humanize }} commands per second fail because table {{ $labels.table }} of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} is unavailable."
        description: Clients get CLUSTERDOWN, NOREPLICAS or a similar error. The PikaTable's conditions name the cause.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikatableerrors
    - alert: PikaTableSlow
      expr: histogram_quantile(0.99, sum by (namespace, pika_io_cluster, table, le) (max without (job, service) (rate(pika_table_command_duration_seconds_bucket[2m])))) > 0.1 and sum by (namespace, pika_io_cluster, table) (max without (job, service) (rate(pika_table_command_duration_seconds_count[2m]))) > 1 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: The 99th percentile of the latency of table {{ $labels.table }} of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} is {{ $value | humanizeDuration }}.
        description: pika status --table shows its slow commands, and its hottest and largest keys.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikatableslow
    - alert: PikaReplicationLagging
      expr: max by (namespace, pika_io_cluster, table) (pika_table_replication_lag_seconds) > 30 unless on (namespace, pika_io_cluster) max by (namespace, pika_io_cluster) (pika_manager_nodes_alive_count) < max by (namespace, pika_io_cluster) (pika_manager_nodes_desired_count) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: A follower of table {{ $labels.table }} of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} is {{ $value | humanizeDuration }} behind its leader.
        description: A failover could lose those writes. Check the follower's disk and CPU, and the network.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikareplicationlagging
    - alert: PikaTableNearlyFull
      expr: max by (namespace, pika_io_cluster, table) (pika_table_used_bytes / pika_table_quota_bytes) > 0.9 unless max by (namespace, pika_io_cluster, table) (pika_table_evicting + pika_table_full) > 0 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: Table {{ $labels.table }} of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} has used more than 90 % of its quota.
        description: Delete keys or raise spec.quota.maxBytes. At the limit, writes that grow the table get OOM.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikatablenearlyfull
    - alert: PikaTableFull
      expr: (max by (namespace, pika_io_cluster, table) (pika_table_full) > 0 or max by (namespace, pika_io_cluster, table) (increase(pika_table_refused_writes_total[2m])) > 0) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 5m
      labels:
        severity: critical
      annotations:
        summary: Table {{ $labels.table }} of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} is at its quota and refuses writes with OOM.
        description: Reads and deletions still work. Delete keys or raise spec.quota.maxBytes.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikatablefull
    - alert: PikaTableThrottled
      expr: max by (namespace, pika_io_cluster, table) (rate(pika_table_throttled_seconds_total[5m])) > 0.5 unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: Commands of table {{ $labels.table }} of {{ $labels.namespace }}/{{ $labels.pika_io_cluster }} are delayed by its quota for more than half of the time.
        description: Clients get no errors, but wait longer. Reduce their load or raise spec.quota.maxOpsPerSecond.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikatablethrottled
    - alert: PikaNodeNotReady
      expr: pika_node_ready == 0 unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""}) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: Node {{ $labels.namespace }}/{{ $labels.pod }} does not serve clients.
        description: Its /readyz says what it waits for.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikanodenotready
    - alert: PikaNodeWithoutLease
      expr: pika_node_lease_held == 0 and pika_node_replicas_leading > 0 unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""}) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 1m
      labels:
        severity: critical
      annotations:
        summary: Node {{ $labels.namespace }}/{{ $labels.pod }} has no lease and cannot serve the slots that it leads.
        description: The node can reach neither a manager nor half of the other nodes.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikanodewithoutlease
    - alert: PikaNoLeaderElected
      expr: pika_node_consensus_groups_leaderless > 0 unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""}) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 2m
      labels:
        severity: critical
      annotations:
        summary: Node {{ $labels.namespace }}/{{ $labels.pod }} knows no leader for slots of a consistent table.
        description: The node is cut off, or the majority of the replicas is down.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikanoleaderelected
    - alert: PikaWritesLost
      expr: ((increase(pika_node_lost_entries_total[15m]) > 0 or (pika_node_lost_entries_total > 0 unless pika_node_lost_entries_total offset 15m)) unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""})) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      labels:
        severity: critical
      annotations:
        summary: Node {{ $labels.namespace }}/{{ $labels.pod }} had writes that were lost in a failover.
        description: The writes are saved in the node's directory lost-writes. `pika lost-writes` shows them.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikawriteslost
    - alert: PikaDiskSpaceLow
      expr: pika_node_disk_space_low == 1 unless pika_node_disk_full == 1 unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""}) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: Disk space is low on node {{ $labels.namespace }}/{{ $labels.pod }}.
        description: Raise spec.nodes.storage.size of the PikaCluster, add nodes or delete data before writes are refused.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikadiskspacelow
    - alert: PikaDiskFull
      expr: pika_node_disk_full == 1 unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""}) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 1m
      labels:
        severity: critical
      annotations:
        summary: The disk of node {{ $labels.namespace }}/{{ $labels.pod }} is full.
        description: The node hands its slots to followers with room, and refuses writes to the rest. Raise spec.nodes.storage.size of the PikaCluster, add nodes or delete data.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikadiskfull
    - alert: PikaDiskWriteFailed
      expr: pika_node_disk_write_failing == 1 unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""}) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      labels:
        severity: critical
      annotations:
        summary: The disk of node {{ $labels.namespace }}/{{ $labels.pod }} fails writes.
        description: The node's log has the error code. Check the volume and the kernel log of the machine.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikadiskwritefailed
    - alert: PikaDataDamaged
      expr: pika_node_data_damaged == 1 unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""}) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      labels:
        severity: critical
      annotations:
        summary: Node {{ $labels.namespace }}/{{ $labels.pod }} has damaged data.
        description: Commands that need the damaged part fail until the node is replaced. The node's log names the file.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikadatadamaged
    - alert: PikaClockWrong
      expr: pika_node_clock_wrong == 1 unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""}) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 1m
      labels:
        severity: warning
      annotations:
        summary: The clock of node {{ $labels.namespace }}/{{ $labels.pod }} is more than 5 s from the median of the machines.
        description: Check NTP on its machine. With fewer than three machines, keys can expire early.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikaclockwrong
    - alert: PikaSlotTimeAhead
      expr: pika_node_slots_time_ahead > 0 unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""}) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 1m
      labels:
        severity: warning
      annotations:
        summary: Node {{ $labels.namespace }}/{{ $labels.pod }} leads slots whose time is ahead of the clock.
        description: A leader's clock was ahead, and keys may have expired early. `pika status` names the slots.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikaslottimeahead
    - alert: PikaCommitsSlow
      expr: pika_node_consensus_commit_lag_seconds > 0.5 unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""}) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: Writes to consistent tables on node {{ $labels.namespace }}/{{ $labels.pod }} wait more than half a second for a majority.
        description: Check the disks of this node and its followers, and the network between them.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikacommitsslow
    - alert: PikaReplayBacklog
      expr: pika_node_replay_backlog_seconds > 10 unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""}) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: Node {{ $labels.namespace }}/{{ $labels.pod }} applies its leaders' writes {{ $value | humanizeDuration }} after it receives them.
        description: It must apply them before it can take over a slot. Check its disk, memory and CPU.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikareplaybacklog
    - alert: PikaWritesSlowed
      expr: pika_node_write_delay_seconds > 0.01 unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""}) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: Node {{ $labels.namespace }}/{{ $labels.pod }} is throttling writes because its disk cannot keep up.
        description: Use a faster volume, add nodes, or limit the table that writes most.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikawritesslowed
    - alert: PikaEngineStalls
      expr: rate(pika_node_engine_write_stall_seconds_total[5m]) > 0.1 unless min_over_time(pika_node_write_delay_seconds[10m]) > 0.01 unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""}) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: The storage engine of node {{ $labels.namespace }}/{{ $labels.pod }} stalls writes {{ $value | humanizePercentage }} of the time.
        description: Compactions cannot keep up. Use a faster volume, add nodes, or limit the table that writes most.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikaenginestalls
    - alert: PikaEventLoopDelayed
      expr: ((histogram_quantile(0.99, rate(pika_node_event_loop_delay_seconds_bucket[5m])) > 0.1 or rate(pika_node_event_loop_delay_seconds_sum[5m]) > 0.25) unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""})) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: The event loop of node {{ $labels.namespace }}/{{ $labels.pod }} is often blocked, which delays all of its tables.
        description: Look for slow commands, CPU throttling and a busy machine.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikaeventloopdelayed
    - alert: PikaNodeMemoryHigh
      expr: pika_node_memory_used_bytes / (pika_node_memory_limit_bytes > 0) > 0.95 unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""}) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: Node {{ $labels.namespace }}/{{ $labels.pod }} uses {{ $value | humanizePercentage }} of its memory limit.
        description: At the limit, the kernel kills the node. Raise the limit, or lower spec.nodes.config.cacheBytes.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikanodememoryhigh
    - alert: PikaIndexMemoryLow
      expr: pika_node_index_recommended_memory_bytes and pika_node_index_bytes > 0.7 * pika_node_index_limit_bytes unless on (job, instance) (up{pika_io_cluster!="",service!=""} and on (instance) up{pika_io_cluster!="",service=""}) unless on (namespace, pika_io_cluster) pika:cluster_rules:present
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: Node {{ $labels.namespace }}/{{ $labels.pod }} needs a memory limit of {{ $value | humanize1024 }} for its growing indexes.
        description: Uncached reads slow down once the indexes do not fit. Raise the limit in spec.nodes.podTemplate.resources, or add nodes.
        runbook_url: $RUNBOOK_BASE/docs/operations/troubleshoot.md#pikaindexmemorylow
