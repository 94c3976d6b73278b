/**
 * Defines the Prometheus alerts for clusters. Pure.
 * They are used by `spec.monitoring.prometheusRule`, and `make docs` copies them into the Helm chart.
 * Each alert has its own section in docs/operations/troubleshoot.md. Do not change the name or labels of a released alert.
 */

import { CLUSTER, maxBy, type Select, sumBy, TABLE } from "./series.ts";

export interface Alert {
  readonly name: string;
  readonly expr: string;
  /** How long the expression must hold before the alert fires. If absent, the alert fires at once. */
  readonly for?: string;
  readonly severity: "warning" | "critical";
  readonly summary: string;
  readonly description: string;
}

const THE_CLUSTER = "{{ $labels.namespace }}/{{ $labels.pika_io_cluster }}";
const THE_NODE = "{{ $labels.namespace }}/{{ $labels.pod }}";
const THE_TABLE = `{{ $labels.table }} of ${THE_CLUSTER}`;

/**
 * Returns a function that builds the PromQL for a manager metric, with one value per cluster.
 * It takes the maximum over the managers, because those that do not lead report 0 for all counts.
 */
function ofManagers(select: Select): (name: string) => string {
  return (name) => maxBy(CLUSTER, select(`pika_manager_${name}`));
}

/** Alerts whose expression aggregates by cluster or by table. */
export function clusterAlerts(select: Select): Alert[] {
  return [outageAlerts, redundancyAlerts, backupAlerts, standbyAlerts, tableAlerts, quotaAlerts].flatMap((list) =>
    list(select),
  );
}

/** The alerts that fire per node. Their expressions do not aggregate, so they keep target labels such as `pod` and `instance`. */
export function nodeAlerts(select: Select): Alert[] {
  return [servingAlerts, diskAlerts, clockAlerts, overloadAlerts].flatMap((list) => list(select));
}

function outageAlerts(select: Select): Alert[] {
  const manager = ofManagers(select);
  return [
    {
      name: "PikaSlotsWithoutLeader",
      expr: `${manager("slots_without_leader_count")} > 0`,
      // Longer than a typical planned restart of a node.
      for: "2m",
      severity: "critical",
      summary: `{{ $value }} slots of ${THE_CLUSTER} have no leader and are unavailable.`,
      description:
        "Their leader is down, or their table has not been placed yet. The conditions Ready and Available of the PikaCluster say which, and whether you must act.",
    },
    {
      name: "PikaFailoverBlocked",
      expr: `${manager("failovers_blocked_count")} > 0`,
      for: "2m",
      severity: "critical",
      summary: `A node of ${THE_CLUSTER} has failed, and automatic failover is blocked.`,
      description: "The condition Available of the PikaCluster says what to do.",
    },
    {
      name: "PikaWritesRefused",
      expr: `${manager("slots_refusing_writes_count")} > 0`,
      for: "2m",
      severity: "critical",
      summary: `Slots of ${THE_CLUSTER} have fewer followers in sync than minInSyncReplicas.`,
      description: "Bring the missing node back, or lower minInSyncReplicas of the PikaTable.",
    },
    {
      name: "PikaMajorityLost",
      expr: `${manager("slots_without_majority_count")} > 0`,
      for: "1m",
      severity: "critical",
      summary: `Slots of a consistent table in ${THE_CLUSTER} have lost the majority of their replicas and are unavailable.`,
      description:
        "Bring the missing nodes back. Only if their data is gone for good, run pika failover with --accept-data-loss.",
    },
    {
      name: "PikaSlotsLost",
      expr: `${manager("slots_lost_count")} > 0`,
      for: "1m",
      severity: "critical",
      summary: `{{ $value }} slots of ${THE_CLUSTER} are lost, because all nodes that had their data are retired.`,
      description:
        "They stay unavailable until pika accept-loss recreates them empty. The condition DataAtRisk of the PikaCluster has details.",
    },
    {
      name: "PikaPeerUnreachable",
      // A short `for` is enough, because the manager counts a link as broken only after 90 s, and only between two ready nodes.
      expr: `${manager("peer_links_broken_count")} > 0`,
      for: "1m",
      severity: "critical",
      summary: `Nodes of ${THE_CLUSTER} cannot reach a leader, and commands that they must forward there fail.`,
      description: "The condition Ready of the PikaCluster names the nodes. Check DNS, NetworkPolicies and port 9222.",
    },
    {
      name: "PikaNoManagerLeads",
      // Also fires if Prometheus knows a cluster's pods but can scrape none of its managers.
      expr: `${manager("is_leading")} == 0 or group by (${CLUSTER}) (${select("up", 'pika_io_cluster!=""')}) unless ${manager("is_leading")}`,
      for: "5m",
      severity: "critical",
      summary: `No manager of ${THE_CLUSTER} is the leader, or none can be scraped.`,
      description:
        "Nodes keep serving, but there is no placement and no failover of asynchronous tables, and the alerts for slots and missing nodes cannot fire. The managers' /readyz gives the reason. Check etcd first.",
    },
  ];
}

function redundancyAlerts(select: Select): Alert[] {
  const manager = ofManagers(select);
  const elections = sumBy(CLUSTER, `increase(${select("pika_node_consensus_elections_total")}[5m])`);
  return [
    {
      name: "PikaNodesMissing",
      expr: `${manager("nodes_alive_count")} < ${manager("nodes_desired_count")}`,
      for: "10m",
      severity: "warning",
      summary: `{{ $value }} nodes of ${THE_CLUSTER} are alive, fewer than desired.`,
      description: "Look for crashed, pending or isolated pods.",
    },
    {
      name: "PikaSlotsOnOneCopy",
      // Each missing node has its own timer, so a long rolling update of short restarts does not fire this.
      expr: `${maxBy(`${CLUSTER}, member`, select("pika_manager_slots_on_one_copy_count"))} > 0`,
      for: "10m",
      severity: "warning",
      summary: `{{ $value }} slots of synchronous tables in ${THE_CLUSTER} run on one copy.`,
      description:
        "If their leader fails, they stop, and if its disk is lost, so are their latest writes. Bring back the node in the label member, or drain it.",
    },
    {
      name: "PikaSlotsUnderReplicated",
      expr: `${manager("slots_under_replicated_count")} > 0`,
      for: "15m",
      severity: "warning",
      summary: `{{ $value }} slots of ${THE_CLUSTER} have fewer replicas in sync than desired.`,
      description: "Followers are down or catching up.",
    },
    {
      name: "PikaNoFollowerReady",
      expr: `${manager("slots_without_successor_count")} > 0`,
      for: "5m",
      severity: "warning",
      summary: `No follower is ready to take over {{ $value }} slots of ${THE_CLUSTER}.`,
      description: "If their leader fails, these slots stop. pika status names the followers that are behind.",
    },
    {
      name: "PikaDiskFillingUp",
      expr: `min by (${CLUSTER}) (${select("pika_manager_node_disk_full_in_seconds")} > 0) < ${3 * 86_400}`,
      for: "5m",
      severity: "warning",
      summary: `At the present rate, a disk of ${THE_CLUSTER} is full in {{ $value | humanizeDuration }}.`,
      description:
        "`pika status` names the nodes. Raise spec.nodes.storage.size or maxSize of the PikaCluster, add nodes or delete data.",
    },
    {
      name: "PikaFailoversRepeat",
      expr: `${sumBy(CLUSTER, `increase(${select("pika_manager_failovers_total")}[1h])`)} > 3`,
      severity: "warning",
      summary: `Nodes of ${THE_CLUSTER} keep failing.`,
      description: "The condition FailedOver of the PikaCluster names them.",
    },
    {
      name: "PikaElectionsRepeat",
      // Count how many five-minute intervals had an election. The number of elections would mislead, because a single node
      // failure causes one in every slot that the node led.
      expr: `count_over_time((${elections} > 0)[1h:5m]) > 6`,
      severity: "warning",
      summary: `Consistent tables of ${THE_CLUSTER} keep electing leaders.`,
      description:
        "Each election pauses its slots. Look for nodes that restart or stall, and for packet loss between the nodes.",
    },
    {
      name: "PikaMovesBlocked",
      expr: `${manager("move_obstacles_count")} > 0`,
      for: "15m",
      severity: "warning",
      summary: `Replicas of ${THE_CLUSTER} cannot be moved.`,
      description: "The condition Balanced of the PikaCluster names the blocker and the remedy.",
    },
    {
      name: "PikaProcessCertificateEnds",
      // The cluster's processes export this metric themselves,
      // so the alert fires even if no operator is active or the spec is invalid.
      expr: `min by (${CLUSTER}) (${select("pika_inner_tls_certificate_expiry_seconds")}) < 14 * 86400`,
      for: "1h",
      severity: "critical",
      summary: `The internal TLS certificates in use in ${THE_CLUSTER} expire in less than two weeks.`,
      description:
        "The cluster's processes will then refuse each other. If an operator is active, the condition Ready of the PikaCluster says why it does not renew them.",
    },
  ];
}

function backupAlerts(select: Select): Alert[] {
  const manager = ofManagers(select);
  return [
    {
      name: "PikaBackupFailing",
      expr: `${manager("backup_is_failing")} > 0`,
      for: "10m",
      severity: "warning",
      summary: `The backup of ${THE_CLUSTER} fails or is behind.`,
      description: "The condition BackupHealthy of the PikaCluster names the cause and the remedy.",
    },
    {
      name: "PikaBackupStale",
      // This also fires for a backup that never starts,
      // because the `restorable_until` timestamp is 0 until something can be restored.
      expr: `time() - ${manager("backup_restorable_until_timestamp_seconds")} > 900 and ${manager("backup_is_enabled")} > ${manager("backup_is_healthy")}`,
      for: "45m",
      severity: "critical",
      summary: `The last hour of ${THE_CLUSTER} cannot be restored.`,
      description:
        "The field status.backup of the PikaCluster shows what can be restored, and its condition BackupHealthy says why it ends there.",
    },
    {
      name: "PikaBackupGap",
      expr: `time() - (${manager("backup_last_gap_timestamp_seconds")} > 0) < 3600`,
      severity: "warning",
      summary: `A span of time is missing from the backup of ${THE_CLUSTER}.`,
      description: "Moments before and after it can be restored. pika status names the table and the span.",
    },
    {
      name: "PikaBackupDamaged",
      expr: `time() - (${manager("backup_last_damage_timestamp_seconds")} > 0) < 3600`,
      severity: "critical",
      summary: `Objects of the backup of ${THE_CLUSTER} were deleted or damaged.`,
      description:
        "The archiver makes new base copies. pika status names an object, and what can no longer be restored.",
    },
    {
      name: "PikaBackupCheckFailed",
      expr: `${manager("backup_is_check_failed")} > 0`,
      severity: "warning",
      summary: `The last check of the backup of ${THE_CLUSTER} found damage.`,
      description: "pika status shows what can still be restored. The alert ends when a check passes.",
    },
    {
      name: "PikaBackupCheckOverdue",
      expr: `time() > (${manager("backup_check_deadline_timestamp_seconds")} > 0)`,
      for: "15m",
      severity: "warning",
      summary: `No check of the backup of ${THE_CLUSTER} has finished for two periods.`,
      description:
        "Read the archiver's log. If the archive is too large for its period, raise spec.backup.verifyPeriodHours.",
    },
    {
      name: "PikaRestoreFailed",
      expr: `${manager("restores_failed_count")} > 0`,
      for: "5m",
      severity: "warning",
      summary: `The restore of a table in ${THE_CLUSTER} has stopped, and the table is closed to clients.`,
      description: "The status of the PikaTable and pika status name the cause.",
    },
  ];
}

function standbyAlerts(select: Select): Alert[] {
  const standby = (name: string) => maxBy(TABLE, select(`pika_manager_standby_${name}`));
  return [
    {
      name: "PikaStandbyFailing",
      expr: `${standby("failing")} > 0`,
      for: "5m",
      severity: "warning",
      summary: `The standby table ${THE_TABLE} does not follow its source.`,
      description: "The condition Replicating of the PikaTable and pika status name the cause and the remedy.",
    },
    {
      name: "PikaStandbyLagging",
      expr: `${standby("lag_seconds")} - ${standby("delay_seconds")} > 300`,
      for: "5m",
      severity: "warning",
      summary: `The standby table ${THE_TABLE} is {{ $value | humanizeDuration }} behind its source, beyond its delay.`,
      description:
        "If the source were lost now, later writes could be lost with it. Check the source's backup and the replicator.",
    },
  ];
}

/**
 * Builds the alerts on a table's errors, latency and replication lag.
 * Keep each `for` longer than the query's range (`[2m]`), so that a single failover or burst does not fire the alert.
 */
function tableAlerts(select: Select): Alert[] {
  const rate = (labels: string, name: string, ...matchers: string[]) =>
    sumBy(labels, `rate(${select(`pika_table_${name}`, ...matchers)}[2m])`);
  const failed = rate(TABLE, "errors_total", 'reason="unavailable"');
  const latency = `histogram_quantile(0.99, ${rate(`${TABLE}, le`, "command_duration_seconds_bucket")})`;
  return [
    {
      name: "PikaTableErrors",
      // Count only `unavailable` errors. Other errors are the application's fault, or have their own alert.
      // Fire if these errors exceed both 0.02 a second and 5 % of `commands_total`, which does not count refused commands.
      // The 0.02 is so low because a command waits about 10 s for a leader before it fails.
      // One connection therefore gets at most 0.1 errors a second.
      expr: `${failed} > 0.02 unless ${failed} <= 0.05 * ${rate(TABLE, "commands_total")}`,
      for: "5m",
      severity: "warning",
      summary: `{{ $value | humanize }} commands per second fail because table ${THE_TABLE} is unavailable.`,
      description: "Clients get CLUSTERDOWN, NOREPLICAS or a similar error. The PikaTable's conditions name the cause.",
    },
    {
      name: "PikaTableSlow",
      // Require more than one command per second. In an almost idle table, a single slow command would be the 99th percentile.
      expr: `${latency} > 0.1 and ${rate(TABLE, "command_duration_seconds_count")} > 1`,
      for: "10m",
      severity: "warning",
      summary: `The 99th percentile of the latency of table ${THE_TABLE} is {{ $value | humanizeDuration }}.`,
      description: "pika status --table shows its slow commands, and its hottest and largest keys.",
    },
    {
      name: "PikaReplicationLagging",
      // Suppress this alert while a node is missing. That node's replicas lag in every table, and PikaNodesMissing already fires.
      expr: `${maxBy(TABLE, select("pika_table_replication_lag_seconds"))} > 30 unless on (${CLUSTER}) ${ofManagers(select)("nodes_alive_count")} < ${ofManagers(select)("nodes_desired_count")}`,
      for: "5m",
      severity: "warning",
      summary: `A follower of table ${THE_TABLE} is {{ $value | humanizeDuration }} behind its leader.`,
      description: "A failover could lose those writes. Check the follower's disk and CPU, and the network.",
    },
  ];
}

/**
 * Builds the alerts on table quotas. They use `max` over the nodes, not `sum`,
 * because every node reports the whole table's figures.
 */
function quotaAlerts(select: Select): Alert[] {
  const table = (name: string) => select(`pika_table_${name}`);
  return [
    {
      name: "PikaTableNearlyFull",
      // Tables that evict are excluded, because a cache is meant to be at its limit.
      expr: `${maxBy(TABLE, `${table("used_bytes")} / ${table("quota_bytes")}`)} > 0.9 unless ${maxBy(TABLE, `${table("evicting")} + ${table("full")}`)} > 0`,
      for: "15m",
      severity: "warning",
      summary: `Table ${THE_TABLE} has used more than 90 % of its quota.`,
      description: "Delete keys or raise spec.quota.maxBytes. At the limit, writes that grow the table get OOM.",
    },
    {
      name: "PikaTableFull",
      // Also check for refused writes: if clients alternate deletes and writes, the `full` gauge can be 0 at every scrape.
      expr: `${maxBy(TABLE, table("full"))} > 0 or ${maxBy(TABLE, `increase(${table("refused_writes_total")}[2m])`)} > 0`,
      for: "5m",
      severity: "critical",
      summary: `Table ${THE_TABLE} is at its quota and refuses writes with OOM.`,
      description: "Reads and deletions still work. Delete keys or raise spec.quota.maxBytes.",
    },
    {
      name: "PikaTableThrottled",
      expr: `${maxBy(TABLE, `rate(${table("throttled_seconds_total")}[5m])`)} > 0.5`,
      for: "15m",
      severity: "warning",
      summary: `Commands of table ${THE_TABLE} are delayed by its quota for more than half of the time.`,
      description: "Clients get no errors, but wait longer. Reduce their load or raise spec.quota.maxOpsPerSecond.",
    },
  ];
}

function servingAlerts(select: Select): Alert[] {
  const node = (name: string) => select(`pika_node_${name}`);
  const lost = node("lost_entries_total");
  return [
    {
      name: "PikaNodeNotReady",
      // This fires only for nodes that Prometheus can scrape. A node that is down fires PikaNodesMissing instead.
      expr: `${node("ready")} == 0`,
      for: "10m",
      severity: "warning",
      summary: `Node ${THE_NODE} does not serve clients.`,
      description: "Its /readyz says what it waits for.",
    },
    {
      name: "PikaNodeWithoutLease",
      expr: `${node("lease_held")} == 0 and ${node("replicas_leading")} > 0`,
      for: "1m",
      severity: "critical",
      summary: `Node ${THE_NODE} has no lease and cannot serve the slots that it leads.`,
      description: "The node can reach neither a manager nor half of the other nodes.",
    },
    {
      name: "PikaNoLeaderElected",
      // The nodes export this metric, so the alert fires even while no manager leads.
      expr: `${node("consensus_groups_leaderless")} > 0`,
      for: "2m",
      severity: "critical",
      summary: `Node ${THE_NODE} knows no leader for slots of a consistent table.`,
      description: "The node is cut off, or the majority of the replicas is down.",
    },
    {
      name: "PikaWritesLost",
      // `increase` misses a counter that is already above 0 at its first scrape. The part after `or` catches that case.
      expr: `increase(${lost}[15m]) > 0 or (${lost} > 0 unless ${lost} offset 15m)`,
      severity: "critical",
      summary: `Node ${THE_NODE} had writes that were lost in a failover.`,
      description: "The writes are saved in the node's directory lost-writes. `pika lost-writes` shows them.",
    },
  ];
}

function diskAlerts(select: Select): Alert[] {
  const node = (name: string) => select(`pika_node_${name}`);
  return [
    {
      name: "PikaDiskSpaceLow",
      expr: `${node("disk_space_low")} == 1 unless ${node("disk_full")} == 1`,
      for: "5m",
      severity: "warning",
      summary: `Disk space is low on node ${THE_NODE}.`,
      description:
        "Raise spec.nodes.storage.size of the PikaCluster, add nodes or delete data before writes are refused.",
    },
    {
      name: "PikaDiskFull",
      expr: `${node("disk_full")} == 1`,
      for: "1m",
      severity: "critical",
      summary: `The disk of node ${THE_NODE} is full.`,
      description:
        "The node hands its slots to followers with room, and refuses writes to the rest. Raise spec.nodes.storage.size of the PikaCluster, add nodes or delete data.",
    },
    {
      name: "PikaDiskWriteFailed",
      expr: `${node("disk_write_failing")} == 1`,
      severity: "critical",
      summary: `The disk of node ${THE_NODE} fails writes.`,
      description: "The node's log has the error code. Check the volume and the kernel log of the machine.",
    },
    {
      name: "PikaDataDamaged",
      expr: `${node("data_damaged")} == 1`,
      severity: "critical",
      summary: `Node ${THE_NODE} has damaged data.`,
      description:
        "Commands that need the damaged part fail until the node is replaced. The node's log names the file.",
    },
  ];
}

function clockAlerts(select: Select): Alert[] {
  const node = (name: string) => select(`pika_node_${name}`);
  return [
    {
      name: "PikaClockWrong",
      expr: `${node("clock_wrong")} == 1`,
      for: "1m",
      severity: "warning",
      summary: `The clock of node ${THE_NODE} is more than 5 s from the median of the machines.`,
      description: "Check NTP on its machine. With fewer than three machines, keys can expire early.",
    },
    {
      name: "PikaSlotTimeAhead",
      expr: `${node("slots_time_ahead")} > 0`,
      for: "1m",
      severity: "warning",
      summary: `Node ${THE_NODE} leads slots whose time is ahead of the clock.`,
      description: "A leader's clock was ahead, and keys may have expired early. `pika status` names the slots.",
    },
  ];
}

function overloadAlerts(select: Select): Alert[] {
  const node = (name: string) => select(`pika_node_${name}`);
  const delay = (part: string) => `rate(${node(`event_loop_delay_seconds_${part}`)}[5m])`;
  return [
    {
      name: "PikaCommitsSlow",
      expr: `${node("consensus_commit_lag_seconds")} > 0.5`,
      for: "5m",
      severity: "warning",
      summary: `Writes to consistent tables on node ${THE_NODE} wait more than half a second for a majority.`,
      description: "Check the disks of this node and its followers, and the network between them.",
    },
    {
      name: "PikaReplayBacklog",
      expr: `${node("replay_backlog_seconds")} > 10`,
      for: "5m",
      severity: "warning",
      summary: `Node ${THE_NODE} applies its leaders' writes {{ $value | humanizeDuration }} after it receives them.`,
      description: "It must apply them before it can take over a slot. Check its disk, memory and CPU.",
    },
    {
      name: "PikaWritesSlowed",
      expr: `${node("write_delay_seconds")} > 0.01`,
      for: "10m",
      severity: "warning",
      summary: `Node ${THE_NODE} is throttling writes because its disk cannot keep up.`,
      description: "Use a faster volume, add nodes, or limit the table that writes most.",
    },
    {
      name: "PikaEngineStalls",
      // Engine stalls precede write throttling. Once clients are throttled, PikaWritesSlowed reports the same cause, so this
      // alert is suppressed.
      expr: `rate(${node("engine_write_stall_seconds_total")}[5m]) > 0.1 unless min_over_time(${node("write_delay_seconds")}[10m]) > 0.01`,
      for: "15m",
      severity: "warning",
      summary: `The storage engine of node ${THE_NODE} stalls writes {{ $value | humanizePercentage }} of the time.`,
      description: "Compactions cannot keep up. Use a faster volume, add nodes, or limit the table that writes most.",
    },
    {
      name: "PikaEventLoopDelayed",
      // Check the sum of the delays too.
      // A stall of any length is a single sample, so a few long stalls do not raise the 99th percentile.
      expr: `histogram_quantile(0.99, ${delay("bucket")}) > 0.1 or ${delay("sum")} > 0.25`,
      for: "10m",
      severity: "warning",
      summary: `The event loop of node ${THE_NODE} is often blocked, which delays all of its tables.`,
      description: "Look for slow commands, CPU throttling and a busy machine.",
    },
    {
      name: "PikaNodeMemoryHigh",
      expr: `${node("memory_used_bytes")} / (${node("memory_limit_bytes")} > 0) > 0.95`,
      for: "15m",
      severity: "warning",
      summary: `Node ${THE_NODE} uses {{ $value | humanizePercentage }} of its memory limit.`,
      description: "At the limit, the kernel kills the node. Raise the limit, or lower spec.nodes.config.cacheBytes.",
    },
    {
      name: "PikaIndexMemoryLow",
      expr: `${node("index_recommended_memory_bytes")} and ${node("index_bytes")} > 0.7 * ${node("index_limit_bytes")}`,
      for: "15m",
      severity: "warning",
      summary: `Node ${THE_NODE} needs a memory limit of {{ $value | humanize1024 }} for its growing indexes.`,
      description:
        "Uncached reads slow down once the indexes do not fit. Raise the limit in spec.nodes.podTemplate.resources, or add nodes.",
    },
  ];
}
