/**
 * The options of `pika node`, one declarative table: flags, environment names, limits, help. Those that are live can be
 * changed for all nodes of a running cluster (live-options.ts). The rest is chosen at the start: ports and names are told
 * to others, and the sizes of the cache's parts follow from `cacheBytes`.
 */

import { DEFAULT_CACHE_BYTES, LEAST_CACHE_BYTES } from "../base/memory-limit.ts";
import { LOG_LEVEL, type OptionTable, type OptionValues } from "../base/options.ts";

const MIB = 1024 * 1024;
const GIB = 1024 * MIB;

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
    isLive: true,
  },
  followerLogBytes: {
    kind: "bytes",
    default: 2 * GIB,
    min: MIB,
    max: 1024 * GIB,
    help: "log kept for followers that are behind, a minute or so of full load; one that needs more gets a snapshot",
    isLive: true,
  },
  copyLogBytes: {
    kind: "bytes",
    default: 8 * GIB,
    min: MIB,
    max: 1024 * GIB,
    help: "log kept behind a follower's copy while it is on its way: a copy that takes longer starts again",
    isLive: true,
  },
  segmentBytes: {
    kind: "bytes",
    default: 64 * MIB,
    min: MIB,
    max: GIB,
    help: "size of a file of the binlog: the log is let go in these pieces",
    isLive: true,
  },
  diskWatermarkBytes: {
    kind: "bytes",
    default: 0,
    min: 0,
    max: 1024 * GIB,
    help: "writes are refused below so much free disk; 0: 512Mi or a twentieth of the disk, whichever is more",
    isLive: true,
  },
  maxClients: { kind: "count", default: 10_000, min: 1, max: 1_000_000, help: "most client connections", isLive: true },
  idleSeconds: {
    kind: "count",
    default: 0,
    min: 0,
    max: 2 ** 31,
    help: "idle client connections are closed after this; 0: never",
    isLive: true,
  },
  slowlogMicros: {
    kind: "count",
    default: 10_000,
    min: -1,
    max: 2 ** 40,
    help: "commands that take this long are kept in SLOWLOG; -1: none",
    isLive: true,
  },
  logLevel: { ...LOG_LEVEL, isLive: true },
} as const satisfies OptionTable;

export type NodeOptions = OptionValues<typeof nodeOptions>;
