/** Sample API replies that strain the layout: the longest allowed names, large figures, and every optional part. */

import type {
  EventsView,
  EventView,
  Frame,
  History,
  Manifest,
  MovesView,
  NodePageView,
  NodeView,
  Overview,
  Preview,
  Problem,
  SplitProposal,
  TableRow,
  TableView,
} from "../../../console/api/views.ts";

const NOW_MS = Date.UTC(2027, 8, 20, 10, 0, 7);
const [MIB, GIB, DAY_MS] = [2 ** 20, 2 ** 30, 86_400_000];

/** A table name of the maximum length. It has no space or hyphen, so a browser does not wrap it by default. */
export const LONG_TABLE = "customer_orders_".padEnd(63, "w");
export const LONG_NODE = "production_cluster_".padEnd(120, "m");
export const RULES = `on ~<img/src=x>:* ~${"app:".repeat(40)}* -@all +@read +@connection`;
const LONG_KEY = "session:".padEnd(256, "0123456789abcdef");
const NAMES = ["shop-nodes-0", "shop-nodes-1", LONG_NODE];

const frame: Frame = {
  nowMs: NOW_MS,
  cluster: {
    name: LONG_TABLE,
    place: `context ${LONG_NODE}, namespace shop`,
    program: "kubectl pika",
    consoleVersion: "0.4.0",
    isReadOnly: true,
  },
  outage: null,
  limitations: [`Traffic, keys and slow commands leave out ${LONG_NODE} (down).`],
};

function historyOf(seconds: number): History {
  const timesMs = Array.from({ length: seconds }, (_, index) => NOW_MS - 1000 * (seconds - 1 - index));
  const wave = (peak: number) => timesMs.map((_, index) => peak * (0.9 + 0.1 * Math.sin(index / 9)));
  return {
    timesMs,
    opsPerSecond: wave(888_000),
    errorsPerSecond: wave(88_800),
    p50Ms: wave(0.888),
    p99Ms: wave(888),
    memoryBytes: wave(888 * MIB),
    diskBytes: wave(888 * GIB),
    clients: wave(3).map(Math.round),
    hitShare: wave(0.9),
    evictionsPerSecond: wave(1200),
  };
}

const READY: NodeView = {
  id: "8".repeat(32),
  name: "shop-nodes-0",
  address: "shop-nodes-0.shop-nodes.shop.svc.cluster.local:6379",
  machine: "ip-10-0-113-214.eu-central-1.compute.internal",
  zone: "eu-central-1a",
  condition: "ready",
  blockage: null,
  isDraining: false,
  areLeadersEvicted: false,
  version: "0.4.0",
  engine: "RocksDB",
  leads: 10_923,
  replicas: 21_846,
  opsPerSecond: 88_800,
  p99Ms: 88.8,
  clients: 1200,
  busyPercent: 88,
  diskReadsPerSecond: 2980,
  diskReadMs: 9.4,
  cacheHitPercent: 87.5,
  memoryBytes: 888 * MIB,
  memoryLimitBytes: GIB,
  diskBytes: 888 * GIB,
  diskLimitBytes: 999 * GIB,
  diskForecast: "full in 119 minutes",
};
const OLD: NodeView = {
  ...READY,
  id: "1",
  name: "shop-nodes-1",
  version: "0.2.0",
  memoryLimitBytes: null,
  busyPercent: null,
  diskReadsPerSecond: null,
  diskReadMs: null,
  cacheHitPercent: null,
};
const BUSY: NodeView = {
  ...READY,
  id: "2",
  name: LONG_NODE,
  machine: LONG_NODE,
  zone: LONG_TABLE,
  condition: "busy",
  blockage: `blocked for 4 s by ZUNIONSTORE on table ${LONG_TABLE}`,
  isDraining: true,
  areLeadersEvicted: true,
};
const nodes = [READY, OLD, BUSY];

const FULL: TableRow = {
  name: LONG_TABLE,
  level: "error",
  state: "unavailable",
  mode: "becoming asynchronous",
  hasPassword: false,
  slots: 16_384,
  replicas: 3,
  keys: 888e6,
  bytes: 888 * GIB,
  countMark: "~",
  opsPerSecond: 888_000,
  errorsPerSecond: 88_800,
  p99Ms: 888,
  lagEntries: 8_888_888,
  quotaShare: 1,
  quotaLevel: "error",
  threadShare: 1,
  priority: "High",
  modules: ["json", "bloom"],
  writes: "becoming read-only",
  standby: {
    state: "repairing",
    source: "orders in s3://backups/east",
    reachedMs: 1_800_000_000_000,
    lagSeconds: 3700,
    delaySeconds: 3600,
    promotedMs: null,
    copy: { doneSlots: 100, totalSlots: 1024, copiedBytes: 5e9 },
  },
  movingSlots: 1024,
};
const CACHE: TableRow = {
  ...FULL,
  name: "cache",
  level: "ok",
  state: "ready",
  mode: "asynchronous",
  hasPassword: true,
  errorsPerSecond: 0,
  quotaLevel: "info",
  movingSlots: 0,
};

const problems: Problem[] = [
  {
    severity: "error",
    title: `${LONG_NODE} is blocked by table ${LONG_TABLE}`,
    remedy: `Run \`kubectl pika drain ${LONG_NODE} --cancel -n shop\` to put it back in use.`,
    tables: [LONG_TABLE, "cache"],
    nodes: NAMES,
    action: { kind: "undoDrain", node: LONG_NODE },
  },
];
const diagnosis = { health: { level: "error", sentence: `${LONG_NODE} is blocked.` }, problems } as const;

const moves: MovesView = {
  sentence: "Moves: 2 running, 1,022 pending.",
  running: 2,
  pending: 1022,
  percent: 40,
  isBalanced: false,
  moves: (["copying", "removing"] as const).map((stage, slot) => ({
    table: LONG_TABLE,
    slot,
    from: LONG_NODE,
    to: "shop-nodes-0",
    stage,
    bytes: 888 * MIB,
    copiedBytes: 444 * MIB,
  })),
};

const backup: Overview["backup"] = {
  health: "failing",
  problem: `the bucket ${LONG_NODE} does not answer`,
  windows: [{ fromMs: NOW_MS - 7 * DAY_MS, untilMs: NOW_MS - DAY_MS }],
  lastBaseCopyMs: NOW_MS - DAY_MS,
  check: { timeMs: NOW_MS - 3 * DAY_MS, result: "Passed" },
  copy: null,
  named: [{ name: LONG_TABLE, state: "failed", timeMs: null, sizeBytes: 888 * GIB, problem: `no ${LONG_NODE}` }],
};

function eventsOf(spanMs: number): EventView[] {
  return (["failover", "election", "move", "backup", "node", "table"] as const).map((kind, index) => ({
    id: kind,
    atMs: NOW_MS - (index * spanMs) / 5,
    untilMs: kind === "move" ? NOW_MS : undefined,
    kind,
    severity: index === 0 ? "error" : "info",
    text: index % 2 ? "table cache: quota.maxBytes goes from 1 GiB to 2 GiB" : `${LONG_NODE} failed over`,
    tables: [index % 2 ? "cache" : LONG_TABLE],
    tableCount: index === 0 ? 200 : 1,
    node: index % 2 ? null : LONG_NODE,
  }));
}

const bySlot = <T>(value: (slot: number) => T): T[] => Array.from({ length: 1000 }, (_, slot) => value(slot));
const key = { key: LONG_KEY, isCut: true, database: 15, slot: 999 };

const table: TableView = {
  ...frame,
  ...diagnosis,
  table: FULL,
  nodes,
  slots: {
    nodes: NAMES,
    leader: bySlot((slot) => slot % 3),
    followers: bySlot((slot) => [(slot + 1) % 3]),
    state: bySlot((slot) => (slot % 100 === 7 ? "degraded" : "ok")),
    bytes: bySlot((slot) => slot * MIB),
    opsPerSecond: bySlot((slot) => slot),
    lagEntries: bySlot((slot) => slot),
  },
  ranges: {
    distribution: "Range",
    ranges: NAMES.map((leader, slot) => ({
      slot,
      firstKey: slot === 0 ? "" : LONG_KEY,
      endKey: LONG_KEY,
      leader,
      keys: 888e6,
      bytes: 888 * GIB,
      opsPerSecond: 88_800,
      isTooLarge: slot === 2,
      isTooHot: slot === 2,
    })),
    index: { state: "building", percent: 40, readyReplicas: 800, replicas: 2000, silentNodes: [LONG_NODE] },
  },
  moves,
  quota: {
    maxBytes: 888 * GIB,
    maxOpsPerSecond: 888_000,
    evictionPolicy: "volatile-random",
    usedBytes: 888 * GIB,
    opsPerSecond: 888_000,
    evictedKeys: 888e6,
    verifiedPercent: 88,
    isFull: true,
    isThrottled: true,
    maxConnections: 888_000,
  },
  threadShares: [
    { name: LONG_NODE, share: 1 },
    { name: OLD.name, share: null },
  ],
  users: [
    { login: `${LONG_TABLE}_${"r".repeat(63)}`, isDeclared: true, rules: RULES, isOpen: false },
    { login: `${LONG_TABLE}_worker`, isDeclared: false, rules: null, isOpen: true },
  ],
  lookupsPerSecond: 888_000,
  backup,
  slowCommands: [{ atMs: NOW_MS, durationMs: 888, node: LONG_NODE, args: ["GET", LONG_KEY], client: LONG_KEY }],
  hotKeys: [{ ...key, opsPerSecond: 88_800, share: 0.5 }],
  largeKeys: [{ ...key, type: "stream", bytes: 888 * MIB }],
  history: historyOf(200),
};

const nothing = historyOf(5).timesMs.map(() => null);

/** A table that evicts keys and has reached its size quota. Its nodes run a version that does not report the table's traffic. */
const cache: TableView = {
  ...table,
  health: { level: "ok", sentence: "Table cache is healthy." },
  problems: [],
  table: { ...CACHE, opsPerSecond: null },
  quota: table.quota && { ...table.quota, maxOpsPerSecond: null, isFull: false, isThrottled: false },
  lookupsPerSecond: null,
  history: { ...historyOf(5), clients: nothing, hitShare: nothing },
};

const node: NodePageView = {
  ...frame,
  ...diagnosis,
  name: LONG_NODE,
  node: BUSY,
  holdings: [LONG_TABLE, "cache"].map((table) => ({ table, leads: 16_384, follows: 16_384, unreplicated: 16_384 })),
  threadShares: [{ name: LONG_TABLE, share: 1 }],
  events: eventsOf(DAY_MS),
  history: historyOf(600),
};

const manifest: Manifest = {
  advice: `Merge it into PikaTable ${LONG_TABLE}.`,
  yaml: `metadata:\n  name: ${LONG_NODE}\n`,
};

/** The replies of the console's API, by path. */
export const SAMPLE_REPLIES: Readonly<Record<string, object>> = {
  "/api/session": { session: "any" },
  "/api/overview": {
    ...frame,
    ...diagnosis,
    epoch: 1,
    managers: [],
    nodes,
    desiredNodes: 4,
    tables: [FULL, CACHE],
    moves,
    backup,
    history: historyOf(160),
  } satisfies Overview,
  [`/api/tables/${LONG_TABLE}`]: table,
  "/api/tables/cache": cache,
  [`/api/nodes/${LONG_NODE}`]: node,
  "/api/nodes/shop-nodes-1": { ...node, name: OLD.name, node: OLD, events: null } satisfies NodePageView,
  "/api/nodes/retired": { ...node, name: "retired", node: null, history: null, problems: [] } satisfies NodePageView,
  "/api/events": { ...frame, events: eventsOf(3 * DAY_MS) } satisfies EventsView,
  "/api/manifest": manifest,
  "/api/actions/preview": {
    title: `Drain ${LONG_NODE}`,
    summary: `${LONG_NODE} gives up its replicas.`,
    steps: [`${LONG_NODE} → shop-nodes-0: 10 replicas of ${LONG_TABLE}`],
    warnings: [`Table ${LONG_TABLE} keeps a replica there.`],
    blockers: [],
    command: `kubectl pika drain ${LONG_NODE}`,
    manifest,
    confirmation: null,
  } satisfies Preview,
  "/api/split-keys": {
    ranges: ["", LONG_KEY].map((firstKey) => ({ firstKey, keyShare: 0.5, byteShare: 0.5 })),
    yaml: `splitKeys:\n  - ${LONG_KEY}\n`,
    sampledKeys: 32_768,
    totalKeys: 888e6,
    notes: [`The sample leaves out ${LONG_NODE} (down).`],
  } satisfies SplitProposal,
};
