/**
 * The options of `pika node`, one row each. A row gives the flag, the environment variable, the line of `--help`, the
 * reference and the limits. A `live` row is also a parameter of CONFIG with the same limits, and a cluster can change it
 * for all its running nodes (member/live-options.ts); it compiles once clients/parameters.ts says what a change does.
 * The other options are chosen at the start: ports and names are told to others, and the sizes of the cache's parts
 * follow from `cacheBytes`.
 */

import { DEFAULT_CACHE_BYTES, LEAST_CACHE_BYTES } from "../base/memory-limit.ts";
import { LOG_LEVEL, type OptionTable, type OptionValues } from "../base/options.ts";

const MIB = 1024 * 1024;
const GIB = 1024 * MIB;

/** Our log levels by the names that Redis has for them. It has none for `error`. */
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
 * @param configWords the words that CONFIG has for the option's choices, where they differ. Of several words for one
 *   choice, the first is shown.
 */
function live(configName: string, configWords?: Readonly<Record<string, string>>) {
  return { isLive: true, configName, configWords } as const;
}

export const nodeOptions = {
  host: { kind: "text", default: "0.0.0.0", help: "address to listen on" },
  port: { kind: "count", default: 9221, min: 0, max: 65_535, help: "port for Redis clients" },
  peerPort: { kind: "count", default: 9222, min: 0, max: 65_535, help: "port for the other nodes" },
  httpPort: { kind: "count", default: 9223, min: 0, max: 65_535, help: "port of healthz, readyz and metrics" },
  name: { kind: "text", default: "", help: "name of this node for people; default: the host's" },
  announceHost: {
    kind: "text",
    default: "",
    help: "host that peers and clients are told; default: --host, or this machine's name where that is a wildcard",
  },
  announcePort: {
    kind: "count",
    default: 0,
    min: 0,
    max: 65_535,
    help: "port that clients are told; 0: the client port",
  },
  zone: { kind: "text", default: "", help: "zone of this node" },
  dataDir: { kind: "text", default: "data", help: "data directory" },
  managers: {
    kind: "list",
    default: [],
    help: "base URLs of the managers; none: one node on its own, with one table `default`",
  },
  secretFile: { kind: "text", default: "", help: "file with the cluster's secret, one a line, at most two" },
  passwordFile: {
    kind: "text",
    default: "",
    help: "file with the password of a node without managers, or several, one a line; a change is taken over while it runs",
  },
  protectedMode: {
    kind: "flag",
    default: true,
    help: "without managers and password, connections are taken from this machine only; not over data that an older program began",
  },
  innerTlsDir: {
    kind: "text",
    default: "",
    help: "directory with ca.crt, tls.crt and tls.key: links to peers and managers use TLS; none: plain TCP and HTTP",
  },
  tlsMode: {
    kind: "choice",
    default: "disabled",
    choices: ["disabled", "preferred", "required"],
    help: "whether clients may (preferred) or must (required) use TLS at their port; both need --tls-dir",
    ...live("tls-mode"),
  },
  tlsDir: {
    kind: "text",
    default: "",
    help: "directory with tls.crt and tls.key for --tls-mode; a renewal is taken over while it runs",
  },
  standaloneSlots: { kind: "count", default: 64, min: 1, max: 16_384, help: "slots of `default` without managers" },
  cacheBytes: {
    kind: "bytes",
    default: DEFAULT_CACHE_BYTES,
    isMeasured: true,
    min: LEAST_CACHE_BYTES,
    max: 1024 * GIB,
    help: "memory for cached records; less by default where the limit of memory is below 640Mi",
  },
  memoryBytes: {
    kind: "bytes",
    default: 0,
    min: 0,
    max: 1024 * GIB,
    help: "memory that this node may take; 0: the limit of its container, or what the machine has",
  },
  fsync: {
    kind: "choice",
    default: "everysec",
    choices: ["always", "everysec", "no"],
    help: "when the binlog is synced to the disk",
    ...live("appendfsync"),
  },
  followerLogBytes: {
    kind: "bytes",
    default: 2 * GIB,
    min: MIB,
    max: 1024 * GIB,
    help: "log kept for followers that are behind, a minute or so of full load; one that needs more gets a snapshot",
    ...live("follower-log-bytes"),
  },
  copyLogBytes: {
    kind: "bytes",
    default: 8 * GIB,
    min: MIB,
    max: 1024 * GIB,
    help: "log kept behind a follower's copy while it is on its way: a copy that takes longer starts again",
    ...live("copy-log-bytes"),
  },
  segmentBytes: {
    kind: "bytes",
    default: 64 * MIB,
    min: MIB,
    max: GIB,
    help: "size of a file of the binlog: the log is let go in these pieces",
    ...live("segment-bytes"),
  },
  diskWatermarkBytes: {
    kind: "bytes",
    default: 0,
    min: 0,
    max: 1024 * GIB,
    help: "writes are refused below so much free disk; 0: 512Mi or a twentieth of the disk, whichever is more",
    ...live("disk-watermark-bytes"),
  },
  maxClients: {
    kind: "count",
    default: 10_000,
    min: 1,
    max: 1_000_000,
    help: "most client connections",
    ...live("maxclients"),
  },
  idleSeconds: {
    kind: "count",
    default: 0,
    min: 0,
    max: 2 ** 31,
    help: "idle client connections are closed after this; 0: never",
    ...live("timeout"),
  },
  slowlogMicros: {
    kind: "count",
    default: 10_000,
    min: -1,
    max: 2 ** 40,
    help: "commands that take this long are kept in SLOWLOG; -1: none",
    ...live("slowlog-log-slower-than"),
  },
  busyReplyMs: {
    kind: "count",
    default: 5_000,
    min: 0,
    max: Number.MAX_SAFE_INTEGER,
    help: "once a script has run this long, other clients of its table are answered BUSY; 0: they wait",
    ...live("busy-reply-threshold"),
  },
  scriptLimitMs: {
    kind: "count",
    default: 30_000,
    min: 100,
    max: 3_600_000,
    help: "a script that runs this long is ended, and its writes are rolled back",
    ...live("script-time-limit"),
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
