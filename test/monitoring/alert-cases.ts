/** Test cases for each alert: time series on which it must fire, and similar series on which no alert may fire. */

/** Maps a metric name with its labels to its values in promtool's series notation, with one sample per minute. */
export type Inputs = Readonly<Record<string, string>>;

export interface AlertCase {
  readonly fires: readonly Inputs[];
  /** The earliest minute at which the alert may fire. It must fire at most a few minutes later. */
  readonly afterMinutes: number;
  readonly quiet: readonly Inputs[];
}

export const LAST_MINUTE = 70;

const steady = (value: number) => `${value}+0x${LAST_MINUTE}`;
const rising = (perSecond: number, minutes = LAST_MINUTE) =>
  `0+${perSecond * 60}x${minutes} ${perSecond * 60 * minutes}+0x${LAST_MINUTE}`;
/** Returns a series that has `value` for the first `minutes` minutes, and `otherwise` afterwards. */
const brief = (value: number, minutes: number, otherwise = 0) => `${value}+0x${minutes - 1} ${steady(otherwise)}`;

/**
 * Builds the case for an alert on one gauge. The alert must fire on a lasting bad value, but not on one that ends just in time.
 */
function gauge(metric: string, afterMinutes: number, [good, bad] = [0, 1]): AlertCase {
  const passing = afterMinutes > 0 ? [{ [metric]: brief(bad, afterMinutes, good) }] : [];
  return { fires: [{ [metric]: steady(bad) }], afterMinutes, quiet: [{ [metric]: steady(good) }, ...passing] };
}

function withInputs(alert: AlertCase, both: Inputs, ...quiet: Inputs[]): AlertCase {
  const add = (inputs: Inputs) => ({ ...both, ...inputs });
  return { ...alert, fires: alert.fires.map(add), quiet: [...alert.quiet, ...quiet].map(add) };
}

/** Builds a histogram with `fast` events per second of at most 1 ms, and `slow` events per second of 250 ms to 1 s. */
function histogram(metric: string, labels: string, events: { fast: number; slow: number; minutes?: number }): Inputs {
  const { fast, slow, minutes } = events;
  const bucket = (le: string) => `${metric}_bucket{${labels}${labels && ","}le="${le}"}`;
  const all = minutes === undefined ? rising(fast + slow) : afterBurst(fast, slow, minutes);
  return {
    [bucket("0.001")]: rising(fast),
    [bucket("0.25")]: rising(fast),
    [bucket("1")]: all,
    [bucket("+Inf")]: all,
    [`${metric}_count{${labels}}`]: all,
  };
}

function afterBurst(base: number, burst: number, minutes: number): string {
  const perMinute = (base + burst) * 60;
  return `0+${perMinute}x${minutes - 1} ${perMinute * minutes}+${base * 60}x${LAST_MINUTE}`;
}

const ORDERS = 'table="orders"';
const table = (name: string, labels = "") => `pika_table_${name}{${ORDERS}${labels && ","}${labels}}`;
const errors = (reason: string) => table("errors_total", `reason="${reason}"`);
const COMMANDS = table("commands_total", 'kind="read"');
const latency = (events: Parameters<typeof histogram>[2]) =>
  histogram("pika_table_command_duration_seconds", ORDERS, events);
const delays = (events: Parameters<typeof histogram>[2]) => histogram("pika_node_event_loop_delay_seconds", "", events);
const DAY = 86_400;
const oneCopyWithout = (member: string) => `pika_manager_slots_on_one_copy_count{member="${member}"}`;
const FULL_IN = 'pika_manager_node_disk_full_in_seconds{member="demo-nodes-0"}';

const backup = (state: { enabled: number; healthy: number; until: string }): Inputs => ({
  pika_manager_backup_is_enabled: steady(state.enabled),
  pika_manager_backup_is_healthy: steady(state.healthy),
  pika_manager_backup_restorable_until_timestamp_seconds: state.until,
});

export const CLUSTER_CASES: Readonly<Record<string, AlertCase>> = {
  PikaSlotsWithoutLeader: gauge("pika_manager_slots_without_leader_count", 2),
  PikaFailoverBlocked: gauge("pika_manager_failovers_blocked_count", 2),
  PikaWritesRefused: gauge("pika_manager_slots_refusing_writes_count", 2),
  PikaMajorityLost: gauge("pika_manager_slots_without_majority_count", 1),
  PikaSlotsLost: gauge("pika_manager_slots_lost_count", 1),
  PikaPeerUnreachable: gauge("pika_manager_peer_links_broken_count", 1),
  PikaNoManagerLeads: {
    ...gauge("pika_manager_is_leading", 5, [1, 0]),
    fires: [{ pika_manager_is_leading: steady(0) }, { pika_manager_is_leading: "_" }],
  },
  PikaNodesMissing: withInputs(gauge("pika_manager_nodes_alive_count", 10, [3, 2]), {
    pika_manager_nodes_desired_count: steady(3),
  }),
  PikaSlotsOnOneCopy: withInputs(
    gauge(oneCopyWithout("n0"), 10),
    {},
    { [oneCopyWithout("n0")]: brief(1, 8), [oneCopyWithout("n1")]: `0+0x6 ${brief(1, 8)}` },
  ),
  PikaSlotsUnderReplicated: gauge("pika_manager_slots_under_replicated_count", 15),
  PikaNoFollowerReady: gauge("pika_manager_slots_without_successor_count", 5),
  PikaDiskFillingUp: withInputs(gauge(FULL_IN, 5, [3 * DAY, 2 * DAY]), {}, { [FULL_IN]: steady(0) }),
  PikaFailoversRepeat: {
    fires: [{ pika_manager_failovers_total: `0 0 1 2 3 ${steady(4)}` }],
    afterMinutes: 4,
    quiet: [{ pika_manager_failovers_total: `0+0x9 1+0x9 ${steady(2)}` }],
  },
  PikaElectionsRepeat: {
    fires: [{ pika_node_consensus_elections_total: rising(0.05) }],
    afterMinutes: 35,
    quiet: [{ pika_node_consensus_elections_total: `0 0 ${steady(5000)}` }],
  },
  PikaMovesBlocked: gauge("pika_manager_move_obstacles_count", 15),
  PikaProcessCertificateEnds: gauge("pika_inner_tls_certificate_expiry_seconds", 60, [15 * DAY, 13 * DAY]),
  PikaBackupFailing: gauge("pika_manager_backup_is_failing", 10),
  PikaBackupStale: {
    fires: [backup({ enabled: 1, healthy: 0, until: steady(0) })],
    afterMinutes: 61,
    quiet: [
      backup({ enabled: 0, healthy: 0, until: steady(0) }),
      backup({ enabled: 1, healthy: 1, until: steady(0) }),
      backup({ enabled: 1, healthy: 0, until: rising(1) }),
    ],
  },
  PikaBackupGap: gauge("pika_manager_backup_last_gap_timestamp_seconds", 0),
  PikaBackupDamaged: gauge("pika_manager_backup_last_damage_timestamp_seconds", 0),
  PikaBackupCheckFailed: gauge("pika_manager_backup_is_check_failed", 0),
  PikaBackupCheckOverdue: {
    fires: [{ pika_manager_backup_check_deadline_timestamp_seconds: steady(30) }],
    afterMinutes: 16,
    quiet: [0, DAY].map((seconds) => ({ pika_manager_backup_check_deadline_timestamp_seconds: steady(seconds) })),
  },
  PikaRestoreFailed: gauge("pika_manager_restores_failed_count", 5),
  PikaStandbyFailing: gauge('pika_manager_standby_failing{table="orders"}', 5),
  PikaStandbyLagging: withInputs(gauge('pika_manager_standby_lag_seconds{table="orders"}', 5, [3900, 3901]), {
    'pika_manager_standby_delay_seconds{table="orders"}': steady(3600),
  }),
  PikaTableErrors: {
    fires: [
      { [errors("unavailable")]: rising(10), [COMMANDS]: rising(100) },
      // A single connection, on which every command times out waiting for a leader.
      { [errors("unavailable")]: rising(0.05), [COMMANDS]: steady(0) },
    ],
    afterMinutes: 6,
    quiet: [
      { [errors("unavailable")]: rising(1), [COMMANDS]: rising(100) },
      { [errors("unavailable")]: `0+1x${LAST_MINUTE}`, [COMMANDS]: steady(0) },
      // A short burst of errors, as during a failover.
      { [errors("unavailable")]: rising(1000, 1), [COMMANDS]: rising(100) },
      { [errors("redirect")]: rising(50), [errors("command")]: rising(50), [COMMANDS]: rising(100) },
    ],
  },
  PikaTableSlow: {
    fires: [latency({ fast: 98, slow: 2 })],
    afterMinutes: 11,
    quiet: [
      latency({ fast: 1000, slow: 2 }),
      latency({ fast: 0, slow: 0.75 }),
      latency({ fast: 0, slow: 0 }),
      latency({ fast: 10, slow: 90, minutes: 5 }),
    ],
  },
  PikaReplicationLagging: withInputs(
    gauge(table("replication_lag_seconds"), 5, [30, 60]),
    { pika_manager_nodes_desired_count: steady(3), pika_manager_nodes_alive_count: steady(3) },
    // Lag that is caused by a node's restart must not fire the alert.
    { [table("replication_lag_seconds")]: brief(60, 9), pika_manager_nodes_alive_count: brief(2, 8, 3) },
  ),
  PikaTableNearlyFull: withInputs(
    gauge(table("used_bytes"), 15, [90, 95]),
    { [table("quota_bytes")]: steady(100), [table("evicting")]: steady(0), [table("full")]: steady(0) },
    { [table("used_bytes")]: steady(99), [table("evicting")]: steady(1) },
  ),
  PikaTableFull: {
    ...gauge(table("full"), 5),
    fires: [{ [table("full")]: steady(1) }, { [table("full")]: steady(0), [table("refused_writes_total")]: rising(1) }],
  },
  PikaTableThrottled: {
    fires: [{ [table("throttled_seconds_total")]: rising(1) }],
    afterMinutes: 16,
    quiet: [{ [table("throttled_seconds_total")]: rising(0.4) }, { [table("throttled_seconds_total")]: rising(1, 10) }],
  },
  PikaNodeNotReady: gauge("pika_node_ready", 10, [1, 0]),
  PikaNodeWithoutLease: withInputs(
    gauge("pika_node_lease_held", 1, [1, 0]),
    { pika_node_replicas_leading: steady(4) },
    { pika_node_lease_held: steady(0), pika_node_replicas_leading: steady(0) },
  ),
  PikaNoLeaderElected: gauge("pika_node_consensus_groups_leaderless", 2),
  PikaWritesLost: {
    fires: [
      { pika_node_lost_entries_total: `0+0x19 ${steady(3)}` },
      { pika_node_lost_entries_total: `_x20 ${steady(3)}` },
    ],
    afterMinutes: 20,
    quiet: [{ pika_node_lost_entries_total: steady(0) }],
  },
  PikaDiskSpaceLow: withInputs(gauge("pika_node_disk_space_low", 5), { pika_node_disk_full: steady(0) }),
  PikaDiskFull: {
    ...gauge("pika_node_disk_full", 1),
    fires: [{ pika_node_disk_full: steady(1), pika_node_disk_space_low: steady(1) }],
  },
  PikaDiskWriteFailed: gauge("pika_node_disk_write_failing", 0),
  PikaDataDamaged: gauge("pika_node_data_damaged", 0),
  PikaClockWrong: gauge("pika_node_clock_wrong", 1),
  PikaSlotTimeAhead: gauge("pika_node_slots_time_ahead", 1, [0, 4]),
  PikaCommitsSlow: gauge("pika_node_consensus_commit_lag_seconds", 5, [0.5, 1]),
  PikaReplayBacklog: gauge("pika_node_replay_backlog_seconds", 5, [10, 20]),
  PikaWritesSlowed: {
    ...gauge("pika_node_write_delay_seconds", 10, [0.01, 0.05]),
    fires: [{ pika_node_write_delay_seconds: steady(0.05), pika_node_engine_write_stall_seconds_total: rising(1) }],
  },
  PikaEngineStalls: {
    fires: [{ pika_node_engine_write_stall_seconds_total: rising(0.25), pika_node_write_delay_seconds: steady(0) }],
    afterMinutes: 16,
    quiet: [
      { pika_node_engine_write_stall_seconds_total: rising(0.05) },
      { pika_node_engine_write_stall_seconds_total: rising(1, 5) },
    ],
  },
  PikaEventLoopDelayed: {
    fires: [
      delays({ fast: 9, slow: 0.25 }),
      { ...delays({ fast: 10, slow: 0.05 }), pika_node_event_loop_delay_seconds_sum: rising(0.5) },
    ],
    afterMinutes: 11,
    quiet: [
      { ...delays({ fast: 10, slow: 0.05 }), pika_node_event_loop_delay_seconds_sum: rising(0.05) },
      delays({ fast: 5, slow: 2, minutes: 2 }),
    ],
  },
  PikaNodeMemoryHigh: withInputs(
    gauge("pika_node_memory_used_bytes", 15, [90, 97]),
    { pika_node_memory_limit_bytes: steady(100) },
    { pika_node_memory_used_bytes: steady(97), pika_node_memory_limit_bytes: steady(0) },
  ),
  PikaIndexMemoryLow: withInputs(gauge("pika_node_index_bytes", 15, [69, 71]), {
    pika_node_index_limit_bytes: steady(100),
    pika_node_index_recommended_memory_bytes: steady(2 ** 30),
  }),
};

const requests = (code: number) => `pika_operator_api_requests_total{verb="get",resource="pods",code="${code}"}`;
const failures = (code: string) => `pika_operator_cache_failures_total{resource="pods",code="${code}"}`;
const RECONCILE_ERRORS = 'controller_runtime_reconcile_errors_total{controller="pikacluster"}';
const EXPIRY = 'pika_operator_certificate_expiry_timestamp_seconds{cluster_namespace="shop",cluster="demo"}';

export const OPERATOR_CASES: Readonly<Record<string, AlertCase>> = {
  PikaOperatorAbsent: gauge("leader_election_master_status", 5, [1, 0]),
  PikaOperatorReconcilesFail: {
    fires: [{ [RECONCILE_ERRORS]: rising(1) }],
    afterMinutes: 16,
    quiet: [{ [RECONCILE_ERRORS]: `0+0x9 ${steady(2)}` }],
  },
  PikaOperatorForbidden: {
    fires: [{ [requests(403)]: rising(1) }],
    afterMinutes: 31,
    quiet: [{ [requests(403)]: rising(1, 5), [requests(404)]: rising(1) }],
  },
  PikaOperatorCacheStale: {
    fires: [{ [failures("none")]: rising(1) }],
    afterMinutes: 16,
    quiet: [{ [failures("403")]: rising(1), [failures("none")]: `0+0x9 ${steady(5)}` }],
  },
  PikaCertificatesEnd: gauge(EXPIRY, 60, [15 * DAY, 13 * DAY]),
};

/** The default series of every case. A case's own series override them. */
export const HEALTHY_CLUSTER: Inputs = { up: steady(1), pika_manager_is_leading: steady(1) };
export const HEALTHY_OPERATOR: Inputs = { leader_election_master_status: steady(1) };
