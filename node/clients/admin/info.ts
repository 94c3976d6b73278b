/**
 * Builds the text of INFO. It fills Redis's fields (info-fields.ts) with figures from the node's components,
 * and the data plane adds its own lines. The figures describe the node.
 * The version, mode, modules, quota and error names are those of the requesting connection's table.
 */

import { arch, machine, release, type as systemName, totalmem } from "node:os";
import type { Clock } from "../../base/clock.ts";
import type { Calls } from "../../calls/calls.ts";
import type { TableView } from "../../calls/tables.ts";
import type { NodeId, TableId } from "../../meta/ids.ts";
import { describeModule } from "../commands/named-modules.ts";
import { modeOf, versionOf } from "../commands/redis-version.ts";
import type { CommandPlan } from "../dispatch/command-plan.ts";
import { countBlockingKeys } from "./blocking-keys.ts";
import type { ClientList } from "./client-list.ts";
import { FIELDS_SINCE_72, INFO_FIELDS, INFO_FIELDS_70 } from "./info-fields.ts";
import { keepFollowersOfTable } from "./info-replication.ts";
import { countWatchedKeys } from "./info-watches.ts";
import { connectionLines, quotaLines } from "./quota-info.ts";
import type { Saves } from "./saves.ts";
import type { Statistics } from "./statistics.ts";

/** The fields of an INFO section, by name. */
export type InfoLines = Readonly<Record<string, string | number>>;

export interface InfoSources {
  readonly clock: Clock;
  readonly nodeId: NodeId;
  readonly calls: Pick<Calls, "routes" | "scripting">;
  /** The address that the node listens on. */
  readonly host: string;
  readonly clients: ClientList;
  readonly countConnections: (table: TableView) => number;
  readonly statistics: Statistics;
  readonly pubsub: () => InfoLines;
  readonly scripts: () => Readonly<Record<string, number>>;
  readonly saves: Saves;
  readonly plans: () => Iterable<CommandPlan>;
  readonly port: () => number;
  readonly maxClients: () => number;
  readonly cacheBytes: number;
  /** The data plane's lines, by section. */
  readonly extra: (section: string) => InfoLines;
}

/** The sections of INFO, in the order in which Redis prints them. */
const ALL_SECTIONS = [
  ...["server", "clients", "memory", "persistence", "stats", "replication", "cpu", "modules"],
  ...["commandstats", "errorstats", "latencystats", "cluster", "keyspace"],
];
const DEFAULT_SECTIONS = ALL_SECTIONS.filter((section) => section !== "commandstats" && section !== "latencystats");
const TITLES: Readonly<Record<string, string>> = { cpu: "CPU" };
/** What INFO latencystats reports. */
const PERCENTILES = [50, 99, 99.9];

/** Which sections a call of INFO asks for, in Redis's order. */
function wantedSections(asked: readonly string[]): readonly string[] {
  if (asked.length === 0) return DEFAULT_SECTIONS;
  const wanted = new Set<string>();
  for (const name of asked) {
    if (name === "default") for (const section of DEFAULT_SECTIONS) wanted.add(section);
    else if (name === "all" || name === "everything") for (const section of ALL_SECTIONS) wanted.add(section);
    else wanted.add(name);
  }
  return ALL_SECTIONS.filter((section) => wanted.has(section));
}

/** The key counts of one database of a table. They include expired keys that have not been deleted yet. */
export interface KeyCounts {
  readonly all: number;
  /** The keys that have an expiry. */
  readonly expiring: number;
}

export interface TableCounts {
  /** By database. */
  readonly databases: readonly KeyCounts[];
  /** False if a slot of an approximate table has answered that its counts may be too high. */
  readonly isExact: boolean;
}

function sectionText(section: string, lines: InfoLines, { modules }: TableView): string {
  const title = TITLES[section] ?? `${section[0]?.toUpperCase()}${section.slice(1)}`;
  let text = `# ${title}\r\n`;
  for (const name in lines) text += `${name}:${lines[name]}\r\n`;
  // Append the module lines separately. They all have the field name `module`, and `lines` can hold only one value per name.
  if (section === "modules") for (const module of modules) text += `module:${describeModule(module)}\r\n`;
  return text;
}

/** Returns a section's default fields, overridden by `parts` in their order. It leaves out what the table's Redis version lacks. */
function mergeLines(section: string, { isRedis74 }: TableView, parts: readonly (InfoLines | false)[]): InfoLines {
  const lines = { ...(isRedis74 ? INFO_FIELDS : INFO_FIELDS_70)[section] };
  for (const part of parts) {
    if (!part) continue;
    for (const name in part) if (isRedis74 || !FIELDS_SINCE_72.has(name)) lines[name] = part[name] as string | number;
  }
  return lines;
}

interface InfoCaller {
  readonly table: TableView;
  /**
   * Counts the table's records, or resolves to undefined if a slot does not answer.
   * Called only for the keyspace, or for the stats of an approximate table.
   */
  readonly countKeys: () => Promise<TableCounts | undefined>;
  /** Adapts the lines of the section `replication` to this connection. */
  readonly replication: (lines: InfoLines) => InfoLines;
  /** Whether the connection's user has `readFrom: Local`. */
  readonly readsLocally?: boolean | undefined;
  /** The administrator sees the errors of all tables. */
  readonly isAdmin?: boolean;
}

export class InfoText {
  readonly #sources: InfoSources;
  readonly #startedMs: number;

  constructor(sources: InfoSources) {
    this.#sources = sources;
    this.#startedMs = sources.clock.monotonicMs();
  }

  async write(asked: readonly string[], caller: InfoCaller): Promise<string> {
    const { table, countKeys, replication, readsLocally, isAdmin } = caller;
    const parts: string[] = [];
    // `key_counts_exact` describes the counts in the same reply, so both sections must use one answer of the slots.
    const sections = wantedSections(asked);
    const hasCounts = sections.includes("keyspace") || (sections.includes("stats") && table.isApproximate);
    const counts = hasCounts ? await countKeys() : undefined;
    for (const section of sections) {
      let lines = section === "keyspace" && counts ? keyspace(counts.databases, table) : this.lines(section, table);
      if (section === "errorstats" && isAdmin) lines = this.#errors("all");
      if (section === "server" && readsLocally) lines = { ...lines, user_read_from: "local" };
      if (section === "stats" && hasCounts) lines = { ...lines, key_counts_exact: Number(counts?.isExact === true) };
      parts.push(sectionText(section, section === "replication" ? replication(lines) : lines, table));
    }
    return parts.join("\r\n");
  }

  /** Returns INFO synchronously, for scripts. It has no key counts, because a script cannot wait for them. */
  writeAtOnce(asked: readonly string[], table: TableView): string {
    const parts = wantedSections(asked).map((section) => sectionText(section, this.lines(section, table), table));
    return parts.join("\r\n");
  }

  /** Returns the fields of one INFO section. The section `keyspace` only says that the counts are unknown. */
  lines(section: string, table: TableView): InfoLines {
    const lines = mergeLines(section, table, [
      this.#lines(section, table),
      table.isRedis74 && this.#linesSince72(section),
      this.#sources.extra(section),
      quotaLines(table.limits, section, human),
      section === "server" && this.#identify(table),
      section === "server" && table.isReadOnly && { table_read_only: 1 },
      section === "server" && (table.isSynchronous || table.isConsistent) && { table_durable: 1 },
      section === "server" && table.standby !== undefined && { table_standby: table.standby },
      section === "server" && table.isApproximate && { table_key_count: "approximate" },
      // The counts of an approximate table are exact only if its slots confirm that, which `write` waits for.
      section === "stats" && { key_counts_exact: table.isApproximate ? 0 : 1 },
      section === "clients" && connectionLines(table, this.#sources.countConnections(table)),
    ]);
    return table.isStandalone ? this.#asStandalone(section, lines, table) : lines;
  }

  /**
   * Returns the field `table_id`, which is the same on every node and for every user of the table.
   * A recreated table gets a new id.
   */
  #identify({ id }: TableView): InfoLines {
    const { routes } = this.#sources.calls;
    return routes.table === undefined ? {} : { table_id: `${routes.topology.clusterId}/${id}` };
  }

  #asStandalone(section: string, lines: InfoLines, { id }: TableView): InfoLines {
    if (section === "clients") return { ...lines, cluster_connections: 0 };
    if (section === "cluster") return { cluster_enabled: 0 };
    return section === "replication" ? keepFollowersOfTable(lines, id, this.#sources.calls.routes) : lines;
  }

  #linesSince72(section: string): InfoLines {
    const { calls, clients, statistics, host, port, plans } = this.#sources;
    if (section === "server") return { listener0: `name=tcp,bind=${host},port=${port()}` };
    if (section === "clients") {
      const sessions = [...clients.all()].map(({ session }) => session);
      const watching = sessions.filter(({ transaction }) => transaction.isWatching);
      return {
        pubsub_clients: sessions.filter(({ isSubscribed }) => isSubscribed).length,
        watching_clients: watching.length,
        total_watched_keys: countWatchedKeys(watching),
        ...countBlockingKeys(clients.all()),
      };
    }
    if (section !== "stats") return {};
    return {
      evicted_scripts: calls.scripting.evals.cache.evictedCount,
      client_output_buffer_limit_disconnections: statistics.outputLimitCloses,
      ...statistics.eventLoop.describe(),
      eventloop_duration_cmd_sum: Math.round(1000 * [...plans()].reduce((sum, { totalMs }) => sum + totalMs, 0)),
    };
  }

  #lines(section: string, table: TableView): InfoLines {
    switch (section) {
      case "server":
        return this.#server(table);
      case "clients":
        return this.#clients();
      case "memory":
        return this.#memory();
      case "persistence":
        return this.#persistence();
      case "stats":
        return this.#stats();
      case "replication":
        return { master_replid: this.#sources.nodeId.padEnd(40, "0") };
      case "cpu":
        return cpu();
      case "commandstats":
        return this.#commands();
      case "errorstats":
        return this.#errors(table.id);
      case "latencystats":
        return this.#latencies();
      case "keyspace":
        // A section without lines would describe an empty table.
        return { key_counts_known: 0 };
      default:
        return {};
    }
  }

  #server(table: TableView): InfoLines {
    const { clock, nodeId, port } = this.#sources;
    const wallMs = clock.wallMs();
    const uptimeSeconds = Math.floor((clock.monotonicMs() - this.#startedMs) / 1000);
    return {
      redis_version: versionOf(table),
      redis_mode: modeOf(table),
      server_name: "pika-cluster",
      os: `${systemName()} ${release()} ${machine()}`,
      arch_bits: arch().includes("64") || arch() === "s390x" ? 64 : 32,
      multiplexing_api: "libuv",
      node_version: process.versions.node,
      process_id: process.pid,
      run_id: nodeId.padEnd(40, "0"),
      tcp_port: port(),
      server_time_usec: wallMs * 1000,
      uptime_in_seconds: uptimeSeconds,
      uptime_in_days: Math.floor(uptimeSeconds / 86_400),
      lru_clock: Math.floor(wallMs / 1000) % 2 ** 24,
      executable: process.execPath,
    };
  }

  #clients(): InfoLines {
    const { clients, maxClients } = this.#sources;
    const { inputBytes, outputBytes } = largestBuffers(clients);
    return {
      connected_clients: clients.count,
      maxclients: maxClients(),
      client_recent_max_input_buffer: inputBytes,
      client_recent_max_output_buffer: outputBytes,
      blocked_clients: clients.blockedCount,
    };
  }

  #memory(): InfoLines {
    const { cacheBytes, clients, statistics } = this.#sources;
    const dataBytes = Number(this.#sources.extra("memory").cache_used_bytes ?? 0);
    const scripts = this.#sources.scripts();
    const readable = ["used_memory_lua", "used_memory_vm_total", "used_memory_scripts"];
    return {
      ...describeMemory(statistics, dataBytes),
      ...scripts,
      ...Object.fromEntries(readable.map((name) => [`${name}_human`, human(scripts[name] ?? 0)])),
      cache_bytes: cacheBytes,
      mem_clients_normal: bufferBytes(clients),
    };
  }

  #persistence(): InfoLines {
    const { saves } = this.#sources;
    const { isRunning, isLastFailed, lastTookSeconds, runsForSeconds } = saves.state;
    return {
      rdb_bgsave_in_progress: isRunning ? 1 : 0,
      rdb_last_save_time: saves.lastSeconds(),
      rdb_last_bgsave_status: isLastFailed ? "err" : "ok",
      rdb_last_bgsave_time_sec: lastTookSeconds,
      rdb_current_bgsave_time_sec: runsForSeconds,
    };
  }

  #stats(): InfoLines {
    const { statistics } = this.#sources;
    return {
      total_connections_received: statistics.connectionCount,
      total_commands_processed: statistics.commandCount,
      instantaneous_ops_per_sec: Math.round(statistics.commandsPerSecond),
      total_net_input_bytes: statistics.inputBytes,
      total_net_output_bytes: statistics.outputBytes,
      instantaneous_input_kbps: (statistics.inputBytesPerSecond / 1024).toFixed(2),
      instantaneous_output_kbps: (statistics.outputBytesPerSecond / 1024).toFixed(2),
      rejected_connections: statistics.rejectedConnections,
      total_error_replies: statistics.errorCount,
      total_reads_processed: statistics.readCount,
      total_writes_processed: statistics.writeCount,
      protocol_errors: statistics.protocolErrors,
      ...this.#sources.pubsub(),
    };
  }

  #errors(of: TableId | "all"): InfoLines {
    const errors = this.#sources.statistics.errors.list(of);
    return Object.fromEntries([...errors].map(([name, count]) => [`errorstat_${name}`, `count=${count}`]));
  }

  #commands(): InfoLines {
    const lines: Record<string, string> = {};
    for (const plan of this.#sources.plans()) {
      if (plan.callCount === 0 && plan.rejectedCount === 0) continue;
      const micros = Math.round(1000 * plan.totalMs);
      const each = (micros / Math.max(1, plan.callCount)).toFixed(2);
      lines[`cmdstat_${plan.command.name}`] =
        `calls=${plan.callCount},usec=${micros},usec_per_call=${each},rejected_calls=${plan.rejectedCount},failed_calls=${plan.failedCount}`;
    }
    return lines;
  }

  #latencies(): InfoLines {
    const lines: Record<string, string> = {};
    for (const { callCount, command, latency } of this.#sources.plans()) {
      if (callCount === 0) continue;
      const shown = PERCENTILES.map((percent) => `p${percent}=${latency.percentileMicros(percent).toFixed(3)}`);
      lines[`latency_percentiles_usec_${command.name}`] = shown.join(",");
    }
    return lines;
  }
}

function largestBuffers(clients: ClientList): { inputBytes: number; outputBytes: number } {
  const largest = { inputBytes: 0, outputBytes: 0 };
  for (const { bufferUse } of clients.all()) {
    largest.inputBytes = Math.max(largest.inputBytes, bufferUse.inputBytes);
    largest.outputBytes = Math.max(largest.outputBytes, bufferUse.outputBytes);
  }
  return largest;
}

function bufferBytes(clients: ClientList): number {
  let total = 0;
  for (const { bufferUse } of clients.all()) total += bufferUse.inputBytes + bufferUse.outputBytes;
  return total;
}

/**
 * Returns the process's fields of INFO memory.
 * Redis's `allocator_` fields show the memory that V8 has allocated and not released.
 */
function describeMemory(statistics: Statistics, dataBytes: number): InfoLines {
  const { used, startBytes, peakBytes } = statistics.memory.measure();
  const { rss, heapTotal, heapUsed, external, arrayBuffers } = used;
  const usedBytes = heapUsed + external;
  const activeBytes = heapTotal + external;
  const ratio = (a: number, b: number) => (a / Math.max(1, b)).toFixed(2);
  return {
    used_memory: usedBytes,
    used_memory_human: human(usedBytes),
    used_memory_rss: rss,
    used_memory_rss_human: human(rss),
    used_memory_peak: peakBytes,
    used_memory_peak_human: human(peakBytes),
    used_memory_peak_perc: `${((100 * usedBytes) / peakBytes).toFixed(2)}%`,
    used_memory_overhead: Math.max(0, usedBytes - dataBytes),
    used_memory_startup: startBytes,
    used_memory_dataset: dataBytes,
    used_memory_dataset_perc: `${((100 * dataBytes) / usedBytes).toFixed(2)}%`,
    allocator_allocated: usedBytes,
    allocator_active: activeBytes,
    allocator_resident: rss,
    total_system_memory: totalmem(),
    total_system_memory_human: human(totalmem()),
    allocator_frag_ratio: ratio(activeBytes, usedBytes),
    allocator_frag_bytes: activeBytes - usedBytes,
    allocator_rss_ratio: ratio(rss, activeBytes),
    allocator_rss_bytes: rss - activeBytes,
    rss_overhead_ratio: "1.00",
    mem_fragmentation_ratio: ratio(rss, usedBytes),
    mem_fragmentation_bytes: rss - usedBytes,
    mem_allocator: "v8",
    used_memory_heap: heapUsed,
    used_memory_buffers: arrayBuffers,
  };
}

const UNITS = ["B", "K", "M", "G", "T", "P"];

/** Formats a size as Redis does: 200B, 1015.67K. */
function human(sizeBytes: number): string {
  let unit = 0;
  let value = sizeBytes;
  for (; value >= 1024 && unit < UNITS.length - 1; unit++) value /= 1024;
  return `${unit === 0 ? value : value.toFixed(2)}${UNITS[unit]}`;
}

function cpu(): InfoLines {
  const shown = (micros: number) => (micros / 1e6).toFixed(6);
  const all = process.cpuUsage();
  const main = process.threadCpuUsage();
  return {
    used_cpu_sys: shown(all.system),
    used_cpu_user: shown(all.user),
    used_cpu_sys_main_thread: shown(main.system),
    used_cpu_user_main_thread: shown(main.user),
  };
}

/**
 * Returns the lines of INFO keyspace. `avg_ttl` and `subexpiry` are not tracked, so they are always 0.
 * Redis also reports 0 before it has taken a sample.
 */
function keyspace(counts: readonly KeyCounts[], { isRedis74 }: TableView): InfoLines {
  const unknown = isRedis74 ? "avg_ttl=0,subexpiry=0" : "avg_ttl=0";
  const lines = counts.flatMap(({ all, expiring }, database) =>
    all > 0 ? [[`db${database}`, `keys=${all},expires=${expiring},${unknown}`]] : [],
  );
  return Object.fromEntries(lines);
}
