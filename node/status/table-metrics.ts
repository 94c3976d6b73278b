/** The metrics that every table has. Each help text ends by saying how to aggregate the metric across nodes. */

import type { Metrics } from "../base/metrics.ts";
import { COMMAND_KINDS, ERROR_REASONS } from "../calls/command-counts.ts";
import type { TableRow, TableSeries } from "./table-series.ts";

type Observe = (name: string, help: string, read: (row: TableRow) => number) => void;

export function observeTables(metrics: Metrics, series: TableSeries): void {
  observeCommands(metrics, series);
  const observe: Observe = (name, help, read) =>
    metrics.observeEach({ name: `pika_table_${name}`, help, labels: ["table"] }, () =>
      series.rows.values().map((row) => [[row.name], read(row)]),
    );
  observe("clients", "clients connected to this node; sum over nodes", (row) => row.clientCount);
  observe(
    "connections_rejected_total",
    "connections beyond the table's quota.maxConnections; sum over nodes",
    ({ commands }) => commands.rejectedConnections,
  );
  observe(
    "thread_seconds_total",
    "time of this node's command thread that the table's commands and background work took; max of the rate over nodes",
    ({ threadMs }) => threadMs / 1000,
  );
  observeKeyspace(observe);
  observe("slots_led", "slots that this node leads; sum over nodes", ({ led }) => led.slotCount);
  observe("keys", "keys in the slots led here; sum over nodes", ({ led }) => led.keyCount);
  observe("bytes", "bytes of keys and values in the slots led here; sum over nodes", ({ led }) => led.sizeBytes);
  observe(
    "replication_lag_entries",
    "log entries that the slowest follower of each slot led here lacks; sum over nodes",
    ({ led }) => led.lagEntries,
  );
  observe(
    "replication_lag_seconds",
    "time since a scrape first saw the oldest entry that a follower still lacks; max over nodes",
    ({ led }) => led.lagMs / 1000,
  );
  observe(
    "followers_out_of_sync",
    "followers of slots led here that are disconnected or catching up; sum over nodes",
    ({ led }) => led.outOfSyncFollowers,
  );
  observe(
    "uncommitted_entries",
    "log entries of a consistent table that wait for a majority; sum over nodes",
    ({ led }) => led.uncommittedEntries,
  );
  observe(
    "commit_lag_seconds",
    "age of a consistent table's oldest write that waits for a majority; max over nodes",
    ({ led }) => led.commitLagMs / 1000,
  );
  metrics.observeEach(
    {
      name: "pika_table_slots_unindexed",
      help: "slots led here whose ordered index is not complete, for tables with ordered keys; sum over nodes",
      labels: ["table"],
    },
    () =>
      series.rows.values().flatMap(({ name, led }) => (led.orderedSlots === 0 ? [] : [[[name], led.unindexedSlots]])),
  );
  metrics.observe(
    { name: "pika_node_tables_aggregated", help: 'tables beyond metricsTables, which are summed as table="(other)"' },
    () => series.aggregatedCount,
  );
}

function observeKeyspace(observe: Observe): void {
  observe(
    "keyspace_hits_total",
    "keys that reads found, at the node that executed them; sum over nodes",
    ({ keyspace }) => keyspace.hits,
  );
  observe(
    "keyspace_misses_total",
    "keys that reads did not find, at the node that executed them; sum over nodes",
    ({ keyspace }) => keyspace.misses,
  );
  observe(
    "expired_keys_total",
    "expired keys that this node removed as a leader; sum over nodes",
    ({ keyspace }) => keyspace.expiredKeys,
  );
  observe(
    "expiry_lag_seconds",
    "how long the oldest expired key or field has waited for its removal, in the leaders and followers here; max over nodes",
    ({ expiryLagMs }) => expiryLagMs / 1000,
  );
}

function observeCommands(metrics: Metrics, series: TableSeries): void {
  const rows = () => series.rows.values();
  metrics.observeEach(
    {
      name: "pika_table_commands_total",
      help: "commands answered to this node's clients; sum over nodes",
      labels: ["table", "kind"],
    },
    () => rows().flatMap(({ name, commands }) => COMMAND_KINDS.map((kind) => [[name, kind], commands.commands(kind)])),
  );
  metrics.observeEach(
    {
      name: "pika_table_errors_total",
      help: "error replies to this node's clients; sum over nodes",
      labels: ["table", "reason"],
    },
    () => rows().flatMap(({ name, commands }) => ERROR_REASONS.map((why) => [[name, why], commands.errors(why)])),
  );
  metrics.observeDurations(
    {
      name: "pika_table_command_duration_seconds",
      help: "duration of commands of this node's clients, including forwarding; sum over nodes",
      labels: ["table"],
    },
    () => rows().map(({ name, commands }) => [[name], commands.latency()]),
  );
  metrics.observeDurations(
    {
      name: "pika_table_commit_duration_seconds",
      help: "time that each batch of a synchronous or consistent table's writes waited for its disks and followers; sum over nodes",
      labels: ["table"],
    },
    () => rows().flatMap(({ name, commits }) => (commits === undefined ? [] : [[[name], commits]])),
  );
}
