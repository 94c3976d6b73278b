/** Registers a node's metrics. They are plain counters in its components, and are read at scrape time. */

import { present } from "../base/assert.ts";
import type { Metrics } from "../base/metrics.ts";
import { COMMAND_KINDS } from "../calls/command-counts.ts";
import type { ClientServer } from "../clients/client-server.ts";
import type { DataPlane } from "../data-plane.ts";
import { countExecuted } from "../member/command-rate.ts";
import type { Peering } from "../member/peering.ts";
import type { DiskState } from "../meta/reports/disk-report.ts";
import type { ReplayBacklog } from "../meta/reports/replay-backlog.ts";
import type { DiskHealth } from "../shard/disk/health.ts";
import type { NodeStorage } from "../storage/node-storage.ts";
import type { NodeFigures } from "./node-figures.ts";
import { type ObservedResources, observeResources } from "./resource-metrics.ts";
import { observeTables } from "./table-metrics.ts";

export interface ObservedNode extends ObservedResources {
  readonly server: ClientServer;
  readonly peering: Peering | undefined;
  readonly isReady: () => boolean;
}

type Observe = (name: string, help: string, read: () => number) => void;

export function observeNode(metrics: Metrics, node: ObservedNode): void {
  const { server, plane, peering, figures } = node;
  metrics.beforeReading(() => figures.refresh());
  const { statistics, clients } = server;
  const observe = (name: string, help: string, read: () => number) =>
    metrics.observe({ name: `pika_node_${name}`, help }, read);
  observe("ready", "1 when clients are served", () => (node.isReady() ? 1 : 0));
  observe("lease_held", "1 while the node may serve the slots that it leads", () =>
    plane.replicas.lease.isHeld ? 1 : 0,
  );
  observe("clients", "connected clients", () => clients.count);
  observe("clients_blocked", "clients that wait in a blocking command", () => clients.blockedCount);
  const publisher = () => server.pubsub.publisher;
  observe("clients_subscribed", "clients subscribed to a channel or a pattern", () => server.pubsub.active.size);
  observe("pubsub_published_total", "messages published here that had a subscriber", () => publisher().publishedCount);
  observe("pubsub_delivered_total", "messages given to subscribers of this node", () => publisher().deliveredCount);
  observe("pubsub_dropped_total", "messages dropped because of a limit", () => publisher().droppedCount);
  observeScripts(observe, server);
  observeConnections(observe, server);
  observe("clients_plain", "connected clients that use no TLS", () => server.tlsCounts.plainClients);
  observe("tls_failures_total", "clients' handshakes that failed", () => server.tlsCounts.failedHandshakes);
  observe("tls_refusals_total", "changes in --tls-dir that were refused", () => server.tls.refusalCount);
  observe(
    "tls_expiry_timestamp_seconds",
    "expiry of the certificate for clients, or 0",
    () => server.tls.untilMs / 1000,
  );
  observe("logins_refused_total", "AUTH and HELLO with a wrong password or user", () => clients.refusedLoginCount);
  observe("commands_total", "commands answered to clients", () => statistics.commandCount);
  observe("executed_commands_total", "commands executed here, including forwarded ones; replays do not count", () =>
    countExecuted(plane, server),
  );
  observe("command_errors_total", "error replies to clients", () => statistics.errorCount);
  metrics.observeDurations(
    {
      name: "pika_node_command_duration_seconds",
      help: "duration of commands, including forwarding",
      labels: ["kind"],
    },
    () => COMMAND_KINDS.map((kind) => [[kind], statistics.totals.latency(kind)]),
  );
  observe("client_input_bytes_total", "bytes read from clients", () => statistics.inputBytes);
  observe("client_output_bytes_total", "bytes written to clients", () => statistics.outputBytes);
  observe("protocol_errors_total", "connections closed for malformed input", () => statistics.protocolErrors);
  observe("replicas", "replicas held", () => figures.census.replicaCount);
  observe("replicas_leading", "replicas that lead", () => figures.census.leadingCount);
  observe("cache_bytes", "bytes of the record cache: slabs and index", () => plane.engine.stats.cacheBytes);
  observe("cache_dirty_bytes", "bytes of records not yet flushed to the database", () => plane.engine.stats.dirtyBytes);
  observe(
    "lost_entries_total",
    "log entries saved in lost-writes because the new leader never received them",
    () => plane.lostEntryCount,
  );
  observe("write_delay_seconds", "current throttling delay of writes", () => plane.writeDelayMs() / 1000);
  observeDisk(observe, plane);
  observe(
    "slots_time_ahead",
    "slots led here whose time is more than 5 s ahead of the clock",
    () => plane.findSlotsAhead().length,
  );
  observeStorage(observe, node.storage);
  observeResources(metrics, node);
  if (peering !== undefined) {
    observePeering(observe, peering, figures);
    observeBacklogs(metrics, observe, peering);
    observeWarming(metrics, plane, peering);
    observeConsensus(observe, figures);
  }
  observeTables(metrics, figures.series);
}

function observeConnections(observe: Observe, server: ObservedNode["server"]): void {
  const { statistics } = server;
  observe("connections_total", "connections accepted or rejected", () => statistics.connectionCount);
  observe(
    "connections_rejected_total",
    "connections beyond maxClients or quota.maxConnections, or without the TLS that is required",
    () => statistics.rejectedConnections,
  );
  observe(
    "connections_displaced_total",
    "connections closed at maxClients to make room for a login",
    () => server.tableConnections.displacedCount,
  );
  observe("clients_evicted_total", "clients closed to free their memory", () => server.memory.evictedCount);
}

function observePeering(observe: Observe, peering: Peering, figures: NodeFigures): void {
  const copies = () => peering.replication.follower.totals;
  observe(
    "copy_received_bytes_total",
    "bytes received of snapshots, and of the log that learners catch up with",
    () => copies().receivedBytes,
  );
  observe(
    "copy_resumed_bytes_total",
    "bytes of snapshots reused from an interrupted copy",
    () => copies().resumedBytes,
  );
  observe(
    "copy_failures_total",
    "copies to this node that failed, here or at their source",
    () => copies().failureCount,
  );
  observe("forwards_in_flight", "commands sent to peers and not answered", () => peering.forwardsInFlight);
  observe(
    "forwards_recovered_total",
    "forwarded writes whose reply was lost, and whose outcome a leader then reported",
    () => peering.doubtCounts.executed + peering.doubtCounts.absent,
  );
  observe(
    "forwards_unknown_total",
    "forwarded writes whose reply was lost, and that got outcome unknown or a closed connection",
    () => peering.doubtCounts.unknown,
  );
  const clock = () => peering.replication.clocks.report;
  observe(
    "clock_offset_seconds",
    "this node's clock minus the median of the machines' clocks",
    () => (clock()?.offsetMs ?? 0) / 1000,
  );
  observe("clock_wrong", "1 while the clock is more than 5 s from that median", () =>
    Number(clock()?.isWrong === true),
  );
  observe("peers_linked", "peers with a link", () => peering.peers().filter(({ isLinked }) => isLinked).length);
  observe(
    "followers_lag_entries",
    "total replication lag of this node's followers, in log entries",
    () => figures.census.followersLagEntries,
  );
}

function observeBacklogs(metrics: Metrics, observe: Observe, { replication }: Peering): void {
  let backlogs: readonly ReplayBacklog[] = [];
  metrics.beforeReading(async () => {
    backlogs = replication.backlogs.measure();
  });
  observe("replay_backlog_entries", "log entries that this node's replicas have received and not applied yet", () =>
    backlogs.reduce((sum, [, entryCount]) => sum + entryCount, 0),
  );
  observe("replay_backlog_seconds", "time since the oldest entry of the replay backlog arrived", () =>
    backlogs.reduce((most, [, , ageMs]) => Math.max(most, ageMs / 1000), 0),
  );
}

function observeWarming(metrics: Metrics, { engine }: DataPlane, { replication }: Peering): void {
  metrics.observeEach(
    {
      name: "pika_node_warming_records_total",
      help: "cached records before hand-overs: sent, and given up as late; received and accepted, cached already, or skipped",
      labels: ["result"],
    },
    () =>
      Object.entries({ ...replication.warmings.totals, ...engine.warmIntake.counts }).map(([result, count]) => [
        [result],
        count,
      ]),
  );
  metrics.observe(
    { name: "pika_node_warming_mismatches_total", help: "received records that differed from this node's database" },
    () => engine.warmIntake.mismatchCount,
  );
}

function observeConsensus(observe: Observe, figures: NodeFigures): void {
  const now = () => present(figures.census.consensus, "the census of a cluster's node");
  observe(
    "consensus_groups",
    "consensus groups with a replica here: slots of consistent tables, or whole Together tables",
    () => now().groupCount,
  );
  observe("consensus_groups_led", "consensus groups that this node leads", () => now().ledCount);
  observe(
    "consensus_groups_leaderless",
    "consensus groups with a voter here that knows no live leader",
    () => now().leaderlessCount,
  );
  observe(
    "consensus_elections_total",
    "elections that this node started, except for hand-overs",
    () => now().electionCount,
  );
  observe("consensus_elections_won_total", "elections that this node won, including hand-overs", () => now().wonCount);
  observe(
    "consensus_step_downs_total",
    "times that this node lost the leadership of a group without a hand-over",
    () => now().stepDownCount,
  );
  observe(
    "consensus_uncommitted_entries",
    "log entries of groups led here that wait for a majority",
    () => now().uncommittedEntries,
  );
  observe("consensus_uncommitted_bytes", "bytes of log entries that wait for a majority", () => now().uncommittedBytes);
  observe(
    "consensus_commit_lag_seconds",
    "age of the oldest write that waits for a majority",
    () => now().commitLagMs / 1000,
  );
}

function observeDisk(observe: Observe, plane: DataPlane): void {
  const health = (): DiskHealth => plane.room.health;
  const isIn = (...states: DiskState[]): number => Number(states.includes(health().state));
  observe("disk_size_bytes", "size of the data volume", () => health().report.sizeBytes);
  observe("disk_available_bytes", "free space on the data volume", () => health().report.availableBytes);
  observe("disk_writable_bytes", "bytes that can be written before writes are refused", () => plane.room.roomBytes);
  observe("disk_space_low", "1 while disk space is low or the disk is full", () => isIn("Low", "Full"));
  observe("disk_full", "1 while writes are refused because the disk is full", () => isIn("Full"));
  observe("disk_write_failing", "1 while the disk fails writes with an I/O error", () => isIn("WriteFailed"));
  observe("disk_write_errors_total", "writes to the disk that failed", () => health().failureCount);
}

function observeStorage(observe: Observe, storage: NodeStorage): void {
  observe("data_damaged", "1 once the node has found damage in its database or binlog", () =>
    Number(storage.damage.damage !== undefined),
  );
  observe("data_check_bytes_total", "bytes that the background check has read", () => storage.check.checkedBytes);
  observe(
    "data_check_finished_timestamp_seconds",
    "when the background check last read all data without finding damage, or 0",
    () => storage.check.finishedMs / 1000,
  );
  const indexes = () => storage.report.indexes;
  observe(
    "index_bytes",
    "memory that RocksDB needs to keep all its SST files open with full filters",
    () => indexes()?.neededBytes ?? 0,
  );
  observe("index_limit_bytes", "memory that RocksDB's indexes and filters may take", () => indexes()?.limitBytes ?? 0);
  observe(
    "index_recommended_memory_bytes",
    "memory limit of the node at which RocksDB's indexes and filters have room to double",
    () => indexes()?.recommendedBytes ?? 0,
  );
}

function observeScripts(observe: Observe, server: ClientServer): void {
  observe(
    "long_scripts_total",
    "scripts that were restarted to run in time slices",
    () => server.scripting.runner.longCount,
  );
  observe("tables_held", "tables that wait for a long script on this node", () => server.scripting.holds.count);
}
