/**
 * What the Grafana dashboard shows, in the order of an investigation: what is wrong, which table, which node, and what
 * the cluster is doing about it. dashboard.ts turns this into Grafana's JSON. Pure.
 */

import { CLUSTER, maxBy, POD, type Select, selectWith, sumBy, TABLE } from "./series.ts";

/** An expression and its legend. In a `tables` panel, the legend is the column's title. */
export type Query = readonly [expr: string, legend: string, unit?: string];

export interface Panel {
  /** The panel's type. `stat` shows one current number, and `alerts` and `tables` show lists. The default is a time series chart. */
  readonly kind?: "stat" | "alerts" | "tables";
  readonly title: string;
  readonly description: string;
  /** One of Grafana's unit ids. */
  readonly unit: string;
  readonly queries: readonly Query[];
  /** The thresholds at which a `stat` panel turns orange and red. */
  readonly limits?: { readonly warning?: number; readonly critical?: number };
}

export interface Row {
  readonly title: string;
  readonly isCollapsed?: boolean;
  readonly panels: readonly Panel[];
}

/** The Grafana legend formats for a series of a cluster, of a pod and of a table. */
export interface Names {
  readonly cluster: string;
  readonly pod: string;
  readonly table: string;
}

const SCOPE = ['namespace=~"$namespace"', 'pika_io_cluster=~"$cluster"'];
const ofCluster = selectWith(...SCOPE);
const prefixed =
  (prefix: string, select: Select): Select =>
  (name, ...matchers) =>
    select(`${prefix}${name}`, ...matchers);
const manager = prefixed("pika_manager_", ofCluster);
const node = prefixed("pika_node_", selectWith(...SCOPE, 'pod=~"$node"'));
const table = prefixed("pika_table_", selectWith(...SCOPE, 'table=~"$table"'));

/** Redirects do not count as errors. */
const IS_ERROR = 'reason!="redirect"';
const IS_FAILURE = 'reason=~"unavailable|full"';

const rate = (series: string) => `rate(${series}[$__rate_interval])`;
const rateBy = (labels: string, series: string) => sumBy(labels, rate(series));
const increaseOf = (series: string) => sumBy(CLUSTER, `increase(${series}[$__rate_interval])`);
const top = (expr: string) => `topk(10, ${expr})`;
const count = (name: string) => maxBy(CLUSTER, manager(name));
const ageOf = (name: string) => `time() - (${count(name)} > 0)`;

/** A histogram quantile. The `> 0` drops idle series, whose quantile is NaN. */
function quantile(share: number, labels: string, buckets: string): string {
  return `histogram_quantile(${share}, ${rateBy(`${labels}, le`, buckets)}) > 0`;
}

function hitRate(labels: string, hits: string, misses: string): string {
  return `${rateBy(labels, hits)} / (${rateBy(labels, hits)} + ${rateBy(labels, misses)} > 0)`;
}

const QUOTA_USE = maxBy(TABLE, `${table("used_bytes")} / ${table("quota_bytes")}`);
const THREAD_SHARE = maxBy(TABLE, rate(table("thread_seconds_total")));
const TABLE_P99 = quantile(0.99, TABLE, table("command_duration_seconds_bucket"));
const COMMIT_P99 = quantile(0.99, TABLE, table("commit_duration_seconds_bucket"));

function chart([title, unit]: readonly [string, string], description: string, ...queries: Query[]): Panel {
  return { title, unit, description, queries };
}

export function clusterRows(names: Names): Row[] {
  return [
    { title: "What is wrong", panels: [...healthPanels(), alertsPanel()] },
    { title: "Which table", panels: [tablesPanel(), ...tableSymptoms(names)] },
    { title: "Tables in detail", isCollapsed: true, panels: tableDetails(names) },
    { title: "Which node", panels: nodeSymptoms(names) },
    { title: "Storage and memory", isCollapsed: true, panels: storagePanels(names) },
    { title: "Clients and replication", isCollapsed: true, panels: trafficPanels(names) },
    { title: "Failovers and moves", panels: failoverPanels(names) },
    { title: "Backup", isCollapsed: true, panels: backupPanels(names) },
  ];
}

/** The health panels ignore the dashboard variables `table` and `node`, so that a selection hides no problem. */
function healthPanels(): Panel[] {
  const stat = (title: string, expr: string, rest: Pick<Panel, "description" | "unit" | "limits">): Panel => ({
    kind: "stat",
    title,
    queries: [[expr, title]],
    ...rest,
  });
  const down = `clamp_min(${count("nodes_desired_count")} - ${count("nodes_alive_count")}, 0)`;
  const leads = `${count("is_leading")} or 0 * group by (${CLUSTER}) (${ofCluster("pika_node_ready")})`;
  const failed = rateBy(CLUSTER, ofCluster("pika_table_errors_total", IS_FAILURE));
  const data = ofCluster("pika_node_data_bytes");
  const disk = `${data} / (${data} + ${ofCluster("pika_node_disk_writable_bytes")} > 0)`;
  return [
    stat("Slots not served", `sum(${count("slots_without_leader_count")})`, {
      description: "Slots without a leader. Their commands get CLUSTERDOWN.",
      unit: "short",
      limits: { critical: 1 },
    }),
    stat("Nodes down", `sum(${down})`, {
      description: "Desired nodes that send no heartbeats.",
      unit: "short",
      limits: { critical: 1 },
    }),
    stat("No manager", `sum(1 - (${leads}))`, {
      description: "Clusters in which no manager leads. Their slots, nodes and backups are then unknown.",
      unit: "short",
      limits: { critical: 1 },
    }),
    stat("Under-replicated", `sum(${count("slots_under_replicated_count")})`, {
      description: "Slots with fewer replicas in sync than desired.",
      unit: "short",
      limits: { warning: 1 },
    }),
    stat("Failed commands", `sum(${failed})`, {
      description: "Commands that failed because a table was unavailable or full.",
      unit: "ops",
      limits: { warning: 0.01, critical: 1 },
    }),
    stat("Latency, p99", `max(${quantile(0.99, CLUSTER, ofCluster("pika_node_command_duration_seconds_bucket"))})`, {
      description: "The 99th percentile of all commands, in the slowest cluster.",
      unit: "s",
      limits: { warning: 0.025, critical: 0.1 },
    }),
    stat("Fullest disk", `max(${disk})`, {
      description: "A node's data as a share of the space that it can use. At 100 %, the node refuses writes.",
      unit: "percentunit",
      limits: { warning: 0.8, critical: 0.9 },
    }),
    stat("Backup age", `max(${ageOf("backup_restorable_until_timestamp_seconds")})`, {
      description: "The age of the newest restorable moment. Empty if nothing can be restored.",
      unit: "s",
      limits: { warning: 180, critical: 900 },
    }),
  ];
}

function alertsPanel(): Panel {
  const firing = ofCluster("ALERTS", 'alertname=~"Pika.*"', 'alertstate="firing"');
  return {
    kind: "alerts",
    title: "Firing alerts",
    description: "Needs the PrometheusRule. Each alert has a section in the manual's page on troubleshooting.",
    unit: "short",
    queries: [[maxBy(`alertname, severity, ${TABLE}, pod`, firing), ""]],
  };
}

function tablesPanel(): Panel {
  return {
    kind: "tables",
    title: "Tables",
    description:
      "Sort by a column to find the table, and click its name to select it. (other) is the sum of the tables beyond metricsTables.",
    unit: "short",
    queries: [
      [rateBy(TABLE, table("errors_total", IS_FAILURE)), "Failed", "ops"],
      [rateBy(TABLE, table("errors_total", IS_ERROR)), "All errors", "ops"],
      [rateBy(TABLE, table("commands_total")), "Commands", "ops"],
      [TABLE_P99, "Latency, p99", "s"],
      [COMMIT_P99, "Commit, p99", "s"],
      [THREAD_SHARE, "Thread", "percentunit"],
      [maxBy(TABLE, table("replication_lag_seconds")), "Lag", "s"],
      [sumBy(TABLE, table("bytes")), "Size", "bytes"],
      [QUOTA_USE, "Quota", "percentunit"],
    ],
  };
}

function tableSymptoms(names: Names): Panel[] {
  return [
    chart(["Errors by table", "ops"], "The ten highest. Error replies by reason, without redirects.", [
      top(rateBy(`${TABLE}, reason`, table("errors_total", IS_ERROR))),
      `${names.table} {{reason}}`,
    ]),
    chart(["Latency by table, p99", "s"], "The ten highest. Includes forwarding and reads from disk.", [
      top(TABLE_P99),
      names.table,
    ]),
    chart(
      ["Share of the thread by table", "percentunit"],
      "The ten highest, each on the node where it is highest. If all tables of a node are slow, the highest one is the likely cause.",
      [top(THREAD_SHARE), names.table],
    ),
    chart(["Commands by table", "ops"], "The ten highest, by kind.", [
      top(rateBy(`${TABLE}, kind`, table("commands_total"))),
      `${names.table} {{kind}}`,
    ]),
    chart(["Replication lag by table", "s"], "The ten highest. How far the slowest follower is behind.", [
      top(maxBy(TABLE, table("replication_lag_seconds"))),
      names.table,
    ]),
    chart(["Size by table", "bytes"], "The ten largest. One replica of each slot is counted.", [
      top(sumBy(TABLE, table("bytes"))),
      names.table,
    ]),
  ];
}

function tableDetails(names: Names): Panel[] {
  const total = (name: string, note = ""): Query => [top(sumBy(TABLE, table(name))), `${names.table}${note}`];
  const rated = (name: string, note = ""): Query => [top(rateBy(TABLE, table(name))), `${names.table}${note}`];
  const buckets = table("command_duration_seconds_bucket");
  return [
    chart(["Latency by table, median", "s"], "The ten highest.", [top(quantile(0.5, TABLE, buckets)), names.table]),
    chart(["Latency of these tables by node, p99", "s"], "By the node to which the client sent the command.", [
      top(quantile(0.99, POD, buckets)),
      names.pod,
    ]),
    chart(
      ["Time in commands by table", "percentunit"],
      "The ten highest. The total duration of commands per second, including their waits.",
      [top(rateBy(TABLE, table("command_duration_seconds_sum"))), names.table],
    ),
    chart(["Share of the thread of these tables by node", "percentunit"], "The ten highest.", [
      top(rateBy(POD, table("thread_seconds_total"))),
      names.pod,
    ]),
    chart(["Keyspace hit rate", "percentunit"], "The ten lowest. The share of lookups that found their key.", [
      `bottomk(10, ${hitRate(TABLE, table("keyspace_hits_total"), table("keyspace_misses_total"))})`,
      names.table,
    ]),
    chart(["Keys", "short"], "The ten highest.", total("keys")),
    chart(["Clients by table", "short"], "The ten highest.", total("clients")),
    chart(
      ["Evicted and expired keys", "ops"],
      "The ten highest of each.",
      rated("evicted_keys_total", " evicted"),
      rated("expired_keys_total", " expired"),
    ),
    chart(["Expiry lag", "s"], "The ten highest. How long the oldest expired key has waited for its removal.", [
      top(maxBy(TABLE, table("expiry_lag_seconds"))),
      names.table,
    ]),
    chart(["Quota used", "percentunit"], "The ten highest. The size against quota.maxBytes.", [
      top(QUOTA_USE),
      names.table,
    ]),
    chart(
      ["Throttled by quota", "percentunit"],
      "The share of time in which clients waited for quota.maxOpsPerSecond.",
      [top(maxBy(TABLE, rate(table("throttled_seconds_total")))), names.table],
    ),
    chart(
      ["Commit lag by table", "s"],
      "Consistent tables: how long writes wait for a majority, and the age of the oldest one that waits.",
      [top(COMMIT_P99), `${names.table} p99`],
      [top(maxBy(TABLE, table("commit_lag_seconds"))), `${names.table} oldest`],
    ),
    chart(
      ["Log entries behind", "short"],
      "The ten highest. Entries that followers lack, and entries that wait for a majority.",
      total("replication_lag_entries", " not replicated"),
      total("uncommitted_entries", " not committed"),
    ),
    chart(["Followers out of sync", "short"], "The ten highest.", total("followers_out_of_sync")),
    chart(["Slots of these tables by leader", "short"], "A Together table has all its slots on one node.", [
      sumBy(POD, table("slots_led")),
      names.pod,
    ]),
  ];
}

/** Returns helpers that build queries with one series per node. */
function byNode(names: Names) {
  return {
    value: (name: string, note = ""): Query => [maxBy(POD, node(name)), `${names.pod}${note}`],
    rated: (name: string, note = ""): Query => [maxBy(POD, rate(node(name))), `${names.pod}${note}`],
    share: (expr: string): Query => [maxBy(POD, expr), names.pod],
  };
}

function nodeSymptoms(names: Names): Panel[] {
  const { rated, share } = byNode(names);
  const p99 = (name: string): Query => [quantile(0.99, POD, node(`${name}_bucket`)), names.pod];
  return [
    chart(
      ["Commands by node", "ops"],
      "What each node executes, including forwarded commands. A line ends when its node is down.",
      rated("executed_commands_total"),
    ),
    chart(["Latency by node, p99", "s"], "Includes forwarding to other nodes.", p99("command_duration_seconds")),
    chart(
      ["Thread utilisation", "percentunit"],
      "One thread runs all commands of a node. Near 100 %, add nodes or spread the table, unless most of that time is in calls to the disk.",
      rated("event_loop_busy_seconds_total"),
      rated("event_loop_disk_seconds_total", " disk"),
    ),
    chart(
      ["Background work by kind", "percentunit"],
      "The ten highest. The share of a node's thread that each kind of background work takes.",
      [top(rateBy(`${POD}, kind`, node("background_seconds_total"))), `${names.pod} {{kind}}`],
    ),
    chart(
      ["Event-loop delay, p99", "s"],
      "How long every client of the node waits before its command is read.",
      p99("event_loop_delay_seconds"),
    ),
    chart(
      ["Memory used", "percentunit"],
      "Against the node's limit.",
      share(`${node("memory_used_bytes")} / (${node("memory_limit_bytes")} > 0)`),
    ),
    chart(
      ["Disk used", "percentunit"],
      "Of the data volume.",
      share(`1 - ${node("disk_available_bytes")} / (${node("disk_size_bytes")} > 0)`),
    ),
  ];
}

function storagePanels(names: Names): Panel[] {
  const { value, rated } = byNode(names);
  return [
    chart(["Cache hit rate", "percentunit"], "The share of records that were found in memory.", [
      hitRate(POD, node("cache_hits_total"), node("cache_misses_total")),
      names.pod,
    ]),
    chart(
      ["Disk operations", "iops"],
      "Reads and writes together count against the volume's IOPS.",
      rated("disk_reads_total", " reads"),
      rated("disk_writes_total", " writes"),
    ),
    chart(["Disk read latency", "s"], "The mean time of a read. It rises when the volume is saturated.", [
      `${rated("disk_read_seconds_total")[0]} / (${rated("disk_reads_total")[0]} > 0)`,
      names.pod,
    ]),
    chart(
      ["Memory and cache", "bytes"],
      "Dirty records are not flushed to the database yet.",
      value("memory_used_bytes"),
      value("cache_bytes", " cache"),
      value("cache_dirty_bytes", " dirty"),
    ),
    chart(
      ["Data on disk", "bytes"],
      "The whole data directory, and the binlog in it.",
      value("data_bytes"),
      value("binlog_bytes", " binlog"),
    ),
    chart(["Space left for writes", "bytes"], "At 0, the node refuses writes.", value("disk_writable_bytes")),
    chart(["Compactions", "ops"], "Finished compactions.", rated("engine_compactions_total")),
    chart(
      ["Time in compactions", "percentunit"],
      "Above 100 %, several run at once.",
      rated("engine_compaction_seconds_total"),
    ),
    chart(
      ["Compaction backlog", "bytes"],
      "RocksDB only. If it keeps growing, stalls follow.",
      value("engine_compaction_pending_bytes"),
    ),
    chart(
      ["Write stalls", "percentunit"],
      "The share of time in which the storage engine held flushes back.",
      rated("engine_write_stall_seconds_total"),
    ),
    chart(
      ["Write throttling delay", "s"],
      "How long writes are delayed because the disk cannot keep up.",
      value("write_delay_seconds"),
    ),
  ];
}

function trafficPanels(names: Names): Panel[] {
  const { value, rated } = byNode(names);
  return [
    chart(
      ["Clients", "short"],
      "Connected and blocked clients.",
      value("clients"),
      value("clients_blocked", " blocked"),
    ),
    chart(
      ["Client traffic", "binBps"],
      "Bytes from and to clients.",
      rated("client_input_bytes_total", " in"),
      rated("client_output_bytes_total", " out"),
    ),
    chart(["Error replies", "ops"], "All errors, including redirects.", rated("command_errors_total")),
    chart(["Forwarded commands in flight", "short"], "Sent to peers and not answered.", value("forwards_in_flight")),
    chart(["Replication lag in entries", "short"], "Of this node's followers.", value("followers_lag_entries")),
    chart(["Replay backlog", "s"], "The age of the oldest unapplied log entry.", value("replay_backlog_seconds")),
    chart(
      ["Commit lag of consistent tables", "s"],
      "The age of the oldest write that waits for a majority.",
      value("consensus_commit_lag_seconds"),
    ),
    chart(["Leader replicas", "short"], "The slots that each node leads.", value("replicas_leading")),
    chart(["Peers linked", "short"], "Peers to which the node has a link.", value("peers_linked")),
    chart(
      ["Consensus groups without a leader", "short"],
      "Groups with a voter on this node that knows no live leader.",
      value("consensus_groups_leaderless"),
    ),
  ];
}

/** Marks each failover on all charts. */
export const FAILOVER_MARKS = `${sumBy(CLUSTER, `increase(${manager("failovers_total")}[1m])`)} > 0`;

function failoverPanels(names: Names): Panel[] {
  const now = (name: string, note: string): Query => [count(name), `${names.cluster} ${note}`];
  const events = (name: string, note: string): Query => [increaseOf(manager(name)), `${names.cluster} ${note}`];
  return [
    chart(
      ["Nodes and managers", "short"],
      "Broken links are between nodes that are both ready.",
      now("nodes_alive_count", "nodes alive"),
      now("nodes_desired_count", "nodes desired"),
      now("peer_links_broken_count", "broken links"),
      [sumBy(CLUSTER, manager("is_leading")), `${names.cluster} leading managers`],
    ),
    chart(
      ["Slots at risk", "short"],
      "All of these are 0 in a healthy cluster.",
      now("slots_without_leader_count", "without leader"),
      now("slots_under_replicated_count", "under-replicated"),
      now("slots_without_majority_count", "without majority"),
      now("slots_refusing_writes_count", "refusing writes"),
      now("slots_lost_count", "lost"),
    ),
    chart(
      ["Changes of leader", "short"],
      "In a sliding window. A failover counts once for a node, an election or a hand-over once for each slot.",
      events("failovers_total", "failovers"),
      events("slot_elections_total", "elections"),
      events("hand_overs_total", "hand-overs"),
    ),
    chart(
      ["Lost writes", "short"],
      "Log entries that a failed leader had not replicated, in a sliding window. pika lost-writes prints the saved ones.",
      events("failover_missing_entries_total", "missing at failover"),
      [increaseOf(ofCluster("pika_node_lost_entries_total")), `${names.cluster} saved`],
    ),
    chart(
      ["Moves", "short"],
      "Finished and failed moves are counted in a sliding window.",
      now("moves_running_count", "running"),
      now("moves_pending_count", "pending"),
      now("move_obstacles_count", "blockers"),
      events("moves_total", "finished"),
      events("moves_failed_total", "failed"),
    ),
    chart(
      ["Copy traffic", "binBps"],
      "What each node receives for moves, and for followers that start again from a snapshot.",
      byNode(names).rated("copy_received_bytes_total"),
    ),
  ];
}

function backupPanels(names: Names): Panel[] {
  const age = (name: string): Query => [ageOf(`backup_${name}_timestamp_seconds`), names.cluster];
  const enabled = (expr: string, note: string): Query => [
    `${expr} and ${count("backup_is_enabled")} > 0`,
    `${names.cluster}${note}`,
  ];
  return [
    chart(["Age of the newest restorable moment", "s"], "What a restore would lose.", age("restorable_until")),
    chart(["Age of the oldest restorable moment", "s"], "How far back a restore can go.", age("restorable_from")),
    chart(["Age of the base copies", "s"], "A restore replays the log since then.", age("last_base_copy")),
    chart(
      ["Backup is healthy", "short"],
      "1 if every archived table can be restored to a recent moment.",
      enabled(count("backup_is_healthy"), ""),
    ),
    chart(
      ["Uploads", "binBps"],
      "Compressed bytes written to the archive.",
      enabled(rateBy(CLUSTER, manager("backup_uploaded_bytes_total")), ""),
    ),
    chart(["Lag of standby tables", "s"], "The age of the moment that each standby has reached, including its delay.", [
      top(maxBy(TABLE, manager("standby_lag_seconds", 'table=~"$table"'))),
      names.table,
    ]),
    chart(["Archiver backlog", "bytes"], "Log that was fetched and is not stored yet.", [
      maxBy(CLUSTER, ofCluster("pika_archiver_backlog_bytes")),
      names.cluster,
    ]),
  ];
}

export function operatorRow(): Row {
  const operator = selectWith('service=~"$operator"');
  const rated = (labels: string, name: string) => `sum by (${labels}) (${rate(operator(name))})`;
  const panels = [
    chart(["Reconciles", "ops"], "By controller and result.", [
      rated("controller, result", "controller_runtime_reconcile_total"),
      "{{controller}} {{result}}",
    ]),
    chart(["Reconcile duration, p99", "s"], "By controller.", [
      `histogram_quantile(0.99, ${rated("controller, le", "controller_runtime_reconcile_time_seconds_bucket")})`,
      "{{controller}}",
    ]),
    chart(["Work queue depth", "short"], "Objects that wait for a reconcile.", [
      `sum by (name) (${operator("workqueue_depth")})`,
      "{{name}}",
    ]),
    chart(["Requests to the API server", "reqps"], "By verb and status code.", [
      rated("verb, code", "pika_operator_api_requests_total"),
      "{{verb}} {{code}}",
    ]),
    chart(["Cached objects", "short"], "By resource.", [
      `sum by (resource) (${operator("pika_operator_cache_objects")})`,
      "{{resource}}",
    ]),
    chart(["Active operator", "short"], "1 for the pod that holds the Lease.", [
      operator("leader_election_master_status"),
      "{{pod}}",
    ]),
  ];
  return { title: "Operator", isCollapsed: true, panels };
}
