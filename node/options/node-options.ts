/**
 * The options of `pika node`, one row each. A row defines the flag, the environment variable, the `--help` line, the reference
 * entry and the limits.
 * A `live` option is also a CONFIG parameter with the same limits, and a cluster can change it on all running nodes
 * (member/live-options.ts). A new live option compiles only once clients/admin/parameters.ts handles its changes.
 * The other options are fixed at startup.
 * Ports and names are announced to other processes, and `cacheBytes` sizes the cache's parts.
 */

import { TRUSTED_NETWORK } from "../base/network/clear-text.ts";
import { LOG_LEVEL, type OptionTable, type OptionValues } from "../base/options.ts";
import { AUTOMATIC_IO_THREADS } from "../base/process/io-threads.ts";
import { DEFAULT_CACHE_BYTES, LEAST_CACHE_BYTES } from "../base/process/memory-limit.ts";
import { STOP_WARMING_LIMIT_MS } from "../meta/api/warming-api.ts";
import { COMPRESSIONS } from "../meta/storage-engine.ts";
import { KEY_COUNTS } from "../meta/tables/key-count.ts";
import { TABLE_MODULES } from "../meta/tables/table-modules.ts";

const MIB = 1024 * 1024;
const GIB = 1024 * MIB;

/** Maps Redis's names of log levels to ours. Redis has no equivalent of `error`. */
const REDIS_LEVELS = {
  debug: "debug",
  verbose: "debug",
  notice: "info",
  warning: "warn",
  error: "error",
  nothing: "silent",
};

/**
 * Marks an option that can be changed while the node runs.
 * @param configWords maps CONFIG's values to the option's values if they differ, such as `notice` to `info`.
 * If several map to the same value, CONFIG GET shows the first.
 */
function live(configName: string, configWords?: Readonly<Record<string, string>>) {
  return { isLive: true, configName, configWords } as const;
}

export const nodeOptions = {
  host: { kind: "text", isHost: true, default: "0.0.0.0", help: "address to listen on; :: for IPv6 and IPv4" },
  port: { kind: "count", default: 9221, min: 0, max: 65_535, help: "port for Redis clients" },
  peerPort: { kind: "count", default: 9222, min: 0, max: 65_535, help: "port for the other nodes" },
  httpPort: { kind: "count", default: 9223, min: 0, max: 65_535, help: "HTTP port for healthz, readyz and metrics" },
  name: { kind: "text", default: "", help: "display name of this node; default: the host name" },
  announceHost: {
    kind: "text",
    isHost: true,
    default: "",
    help: "host advertised to peers and clients; default: --host, or the host name if --host is a wildcard",
  },
  announcePort: {
    kind: "count",
    default: 0,
    min: 0,
    max: 65_535,
    help: "port advertised to clients; 0: the client port",
  },
  zone: { kind: "text", default: "", help: "zone of this node" },
  machine: {
    kind: "text",
    default: "",
    pattern: /^[\w.:-]{0,253}$/,
    help: "machine that this node runs on; the replicas of a slot are kept on different machines",
  },
  dataDir: { kind: "directory", default: "data", help: "data directory" },
  engine: {
    kind: "choice",
    default: "auto",
    choices: ["auto", "rocksdb"],
    removed: { leveldb: "leave the option out, and the node converts its LevelDB database to RocksDB when it starts" },
    help: "storage engine; both values mean RocksDB, to which a LevelDB database is converted at startup",
  },
  managers: {
    kind: "list",
    default: [],
    help: "base URLs of the managers; none: run standalone, with the single table `default`",
  },
  secretFile: {
    kind: "text",
    default: "",
    help: "file with the cluster secret, or with two secrets during a rotation, one per line",
  },
  passwordFile: {
    kind: "text",
    default: "",
    help: "file with the passwords of a standalone node, one per line; reloaded when it changes",
  },
  protectedMode: {
    kind: "flag",
    default: true,
    help: "accept only local clients for a table without a password, unless a cluster declares it open",
  },
  innerTlsDir: {
    kind: "text",
    default: "",
    help: "directory with ca.crt, tls.crt and tls.key for internal TLS to peers and managers; none: plain TCP and HTTP",
  },
  trustedNetwork: TRUSTED_NETWORK,
  tlsMode: {
    kind: "choice",
    default: "disabled",
    choices: ["disabled", "preferred", "required"],
    help: "whether clients may (preferred) or must (required) use TLS; both need --tls-dir",
    ...live("tls-mode"),
  },
  tlsDir: {
    kind: "text",
    default: "",
    help: "directory with tls.crt and tls.key for --tls-mode; reloaded when they change",
  },
  tlsClientCaFile: {
    kind: "text",
    default: "",
    help: "PEM file with CAs; every client needs a certificate from one of them, so TLS is required; reloaded when it changes",
  },
  standaloneSlots: {
    kind: "count",
    default: 64,
    min: 1,
    max: 16_384,
    help: "number of slots of the table `default` on a standalone node",
  },
  clientRouting: {
    kind: "choice",
    default: "forward",
    choices: ["forward", "standalone"],
    help: "how a node without managers describes itself: as a cluster of one node (forward), or as one Redis without cluster support (standalone)",
  },
  redisVersion: {
    kind: "choice",
    default: "7.0",
    choices: ["7.0", "7.4"],
    help: "Redis version that a node without managers reports, and whose reply forms it uses",
  },
  modules: {
    kind: "list",
    default: [],
    choices: TABLE_MODULES,
    help: "modules that a node without managers names in MODULE LIST, HELLO and INFO; their commands work without this",
  },
  orderedKeys: {
    kind: "flag",
    default: false,
    help: "keep an ordered index of the keys on a node without managers; it is built, or removed, in the background",
  },
  keyCount: {
    kind: "choice",
    default: "Exact",
    choices: KEY_COUNTS,
    help: "Approximate: a node without managers overwrites strings without reading them, so DBSIZE can be too high; fixed at the first start",
  },
  cacheBytes: {
    kind: "bytes",
    default: DEFAULT_CACHE_BYTES,
    isMeasured: true,
    min: LEAST_CACHE_BYTES,
    max: 1024 * GIB,
    help: "memory for cached records; the default is lower if the memory limit is below 640Mi",
  },
  memoryBytes: {
    kind: "bytes",
    default: 0,
    min: 0,
    max: 1024 * GIB,
    help: "memory limit of this node; 0: the container's limit, or three quarters of the machine's memory",
  },
  ioThreads: {
    kind: "count",
    default: AUTOMATIC_IO_THREADS,
    min: AUTOMATIC_IO_THREADS,
    max: 16,
    help: "threads for clients' sockets and TLS; -1: 2 if the node may use at least 3 cores and 512Mi, otherwise none",
  },
  compression: {
    kind: "choice",
    default: "lz4",
    choices: COMPRESSIONS,
    help: "compression of the files that RocksDB writes from now on; zstd takes less disk and more CPU",
  },
  fsync: {
    kind: "choice",
    default: "everysec",
    choices: ["always", "everysec", "no"],
    defaultWithout: { list: "managers", choice: "always" },
    help: "when the binlog is synced to disk; without --managers, the default is always. Leaders of synchronous tables and replicas of consistent ones sync every write anyway",
    ...live("appendfsync", { everysec: "everysec", always: "always", no: "no" }),
  },
  followerLogBytes: {
    kind: "bytes",
    default: 2 * GIB,
    min: MIB,
    max: 1024 * GIB,
    help: "binlog retained for lagging followers, about a minute of full load; a follower that lags more gets a snapshot",
    ...live("follower-log-bytes"),
  },
  copyLogBytes: {
    kind: "bytes",
    default: 8 * GIB,
    min: MIB,
    max: 1024 * GIB,
    help: "binlog retained while a snapshot is sent to a follower; if more is written meanwhile, the snapshot restarts",
    ...live("copy-log-bytes"),
  },
  handOverCache: {
    kind: "choice",
    default: "warm",
    choices: ["warm", "cold"],
    help: "warm: cached records are sent to the next leader before a planned hand-over; cold: none are sent or accepted",
    ...live("hand-over-cache"),
  },
  stopWarmingSeconds: {
    kind: "count",
    default: STOP_WARMING_LIMIT_MS / 1000,
    min: 0,
    max: STOP_WARMING_LIMIT_MS / 1000,
    help: "how long warming may delay the hand-over after SIGTERM; lower it if the process is killed within 25 s",
  },
  segmentBytes: {
    kind: "bytes",
    default: 64 * MIB,
    min: MIB,
    max: GIB,
    help: "size of a binlog segment file; the binlog is deleted in whole segments",
    ...live("segment-bytes"),
  },
  diskWatermarkBytes: {
    kind: "bytes",
    default: 0,
    min: 0,
    max: 1024 * GIB,
    help: "writes are refused when less disk space is free; 0: 5% of the node's part of the disk, and at least 512Mi",
    ...live("disk-watermark-bytes"),
  },
  dataCheckSeconds: {
    kind: "count",
    default: 7 * 24 * 3600,
    min: 0,
    max: 365 * 24 * 3600,
    help: "period in which a background check reads all data and verifies their checksums; 0: never",
    ...live("data-check-seconds"),
  },
  maxClients: {
    kind: "count",
    default: 10_000,
    min: 1,
    max: 1_000_000,
    help: "maximum number of client connections",
    ...live("maxclients"),
  },
  idleSeconds: {
    kind: "count",
    default: 0,
    min: 0,
    max: 2 ** 31,
    help: "close client connections that are idle for this long; 0: never",
    ...live("timeout"),
  },
  tcpKeepalive: {
    kind: "count",
    default: 300,
    min: 0,
    // Linux refuses a longer delay.
    max: 32_767,
    help: "idle seconds after which a client connection gets three TCP keepalive probes, a third of that time apart; 0: none; the operator sets 60",
    ...live("tcp-keepalive"),
  },
  slowlogMicros: {
    kind: "count",
    default: 10_000,
    min: -1,
    max: 2 ** 40,
    help: "commands that take at least this long are recorded in SLOWLOG; -1: none",
    ...live("slowlog-log-slower-than"),
  },
  busyReplyMs: {
    kind: "count",
    default: 5_000,
    min: 0,
    max: Number.MAX_SAFE_INTEGER,
    help: "after a script has run this long, other clients of its table get BUSY; 0: they wait",
    ...live("busy-reply-threshold"),
  },
  scriptLimitMs: {
    kind: "count",
    default: 30_000,
    min: 100,
    max: 3_600_000,
    help: "a script that runs this long is aborted, and its writes are rolled back",
    ...live("script-time-limit"),
  },
  metricsTables: {
    kind: "count",
    default: 100,
    min: 0,
    max: 10_000,
    help: "tables that get their own series in the metrics, the busiest and largest ones; the rest are summed as (other)",
    ...live("metrics-tables"),
  },
  logLevel: { ...LOG_LEVEL, ...live("loglevel", REDIS_LEVELS) },
} as const satisfies OptionTable;

export type NodeOptions = OptionValues<typeof nodeOptions>;

export type LiveOption = {
  [Name in keyof NodeOptions]: (typeof nodeOptions)[Name] extends { readonly isLive: true } ? Name : never;
}[keyof NodeOptions];

export function isLiveOption(name: string): name is LiveOption {
  return (nodeOptions as OptionTable)[name]?.isLive === true;
}

/** The value of a live option as CONFIG shows and takes it. */
export function configTextOf<Name extends LiveOption>(name: Name, options: Pick<NodeOptions, Name>): string {
  const value = String(options[name]);
  const words = Object.entries(nodeOptions[name].configWords ?? {});
  return words.find(([, choice]) => choice === value)?.[0] ?? value;
}
