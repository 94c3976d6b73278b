/**
 * What the console and `pika status --table` read from the managers: live figures, slots, hot and large keys, slow commands,
 * events and previews (docs/formats/metadata.md, "Watching a cluster"). No call changes the cluster.
 * Times are milliseconds since 1970. Keys, arguments and client names are escaped (base/text/escape-bytes.ts).
 */

import { z } from "zod";
import { countSchema, nodeIdSchema, nodeNameSchema, tableNameSchema } from "../schemas.ts";
import { changedReplySchema } from "./leadership-api.ts";
import { movesReplySchema } from "./moves-api.ts";

/** The most keys in the list of hot keys, and in the list of large keys. */
export const MAX_SHOWN_KEYS = 20;
export const MAX_SLOW_COMMANDS = 50;
/** Keys in replies are truncated to this many bytes. */
export const MAX_KEY_BYTES = 256;
export const MAX_EVENTS = 512;
/** An event lists at most this many of its tables. */
export const MAX_EVENT_TABLES = 8;

const rateSchema = z.number().min(0);

/** The nodes whose data are missing from a reply. A `silent` node did not answer in time. */
export const missingSchema = z.array(z.object({ node: nodeNameSchema, reason: z.enum(["down", "silent"]) }));
export type MissingNode = z.infer<typeof missingSchema>[number];

/** Traffic over the last one or two seconds. A command counts on the node that its client is connected to. */
const trafficSchema = z.object({
  commandsPerSecond: rateSchema,
  errorsPerSecond: rateSchema,
  hitsPerSecond: rateSchema,
  missesPerSecond: rateSchema,
  clients: countSchema,
  /** Percentiles of the time until a reply was ready, or null if there were no commands. */
  latencyMs: z.object({ p50: rateSchema, p99: rateSchema, p999: rateSchema }).nullable(),
});
export type Traffic = z.infer<typeof trafficSchema>;

export const NO_TRAFFIC: Traffic = {
  commandsPerSecond: 0,
  errorsPerSecond: 0,
  hitsPerSecond: 0,
  missesPerSecond: 0,
  clients: 0,
  latencyMs: null,
};

const liveNodeSchema = z.object({
  id: nodeIdSchema,
  name: nodeNameSchema,
  /**
   * `down`: most of the node's peers have lost contact with it. This happens before `isAlive` in `GET /v1/nodes` turns false.
   * `unknown`: this manager was just elected, and has not heard from the node yet.
   */
  state: z.enum(["up", "starting", "down", "unknown"]),
  /** The node's traffic, or null if the node gave no answer. The reply's `missing` then lists the node. */
  traffic: trafficSchema.nullable(),
  /** The resident memory. This and the following fields come from heartbeats, and are null while the node is down. */
  memoryBytes: countSchema.nullable(),
  /** The size of the node's data, followed by the size and free space of its volume. */
  diskBytes: countSchema.nullable(),
  volumeBytes: countSchema.nullable(),
  availableBytes: countSchema.nullable(),
});
export type LiveNode = z.infer<typeof liveNodeSchema>;

const liveTableSchema = z.object({ name: tableNameSchema, ...trafficSchema.shape });

export const liveReplySchema = z.object({
  atMs: countSchema,
  total: trafficSchema,
  /** All member nodes, sorted by name. */
  nodes: z.array(liveNodeSchema),
  /** The traffic of each table, busiest first. A table with neither commands nor clients is left out. */
  tables: z.array(liveTableSchema),
  missing: missingSchema,
});
export type LiveReply = z.infer<typeof liveReplySchema>;

const shownReplicaSchema = z.object({
  /** The replica's node, as an index into the reply's `nodes`. */
  node: countSchema,
  role: z.enum(["leader", "follower", "learner"]),
  /** The replica's replication state. A leader is shown as `inSync` while it serves the slot. */
  state: z.enum(["inSync", "catchingUp", "copying", "down"]),
});
export type ShownReplica = z.infer<typeof shownReplicaSchema>;

const holderSchema = z.object({
  name: nodeNameSchema,
  isUp: z.boolean(),
  /** The number of the node's replicas in each role. */
  leads: countSchema,
  follows: countSchema,
  learns: countSchema,
  /** The number of the node's replicas that are not in sync. */
  outOfSync: countSchema,
  /** The total size of the node's replicas of this table. */
  bytes: countSchema,
  /** `keys` and `opsPerSecond` cover the slots that the node leads. `keys` is null if the node did not answer. */
  keys: countSchema.nullable(),
  opsPerSecond: rateSchema,
});
export type SlotHolder = z.infer<typeof holderSchema>;

/** `layout` and the four arrays after it have one element for each slot, and are empty until the table is placed. */
export const slotsReplySchema = z.object({
  ...changedReplySchema.shape,
  table: tableNameSchema,
  /** The nodes that hold a replica of the table, sorted by name. */
  nodes: z.array(holderSchema),
  /** The distinct lists of replicas. The leader, if there is one, comes first. */
  layouts: z.array(z.array(shownReplicaSchema)),
  /** For each slot, the index of its list of replicas in `layouts`. */
  layout: z.array(countSchema),
  bytes: z.array(countSchema),
  /** The number of keys in each slot, or null if the slot's leader did not answer. */
  keys: z.array(countSchema.nullable()),
  opsPerSecond: z.array(rateSchema),
  /** Log entries that the slowest follower has not acknowledged. */
  lagEntries: z.array(countSchema),
  /** The first thousand of the table's running moves. */
  moves: movesReplySchema.shape.moves,
  missing: missingSchema,
});
export type SlotsReply = z.infer<typeof slotsReplySchema>;

export const logEndsReplySchema = z.object({
  /**
   * The last position of each slot's log. Trailing housekeeping entries, such as evictions and noops, are ignored.
   * An element is null if no serving leader answered for the slot.
   */
  ends: z.array(z.object({ term: countSchema, index: countSchema }).nullable()),
});
export type LogEndsReply = z.infer<typeof logEndsReplySchema>;

const shownKeyShape = {
  /** The first MAX_KEY_BYTES bytes of the key, escaped. */
  key: z.string(),
  /** The length of the whole key. */
  keyBytes: countSchema,
  database: countSchema,
  slot: countSchema,
  /** The node that has seen the key most often. */
  node: nodeNameSchema,
};

const hotKeySchema = z.object({
  ...shownKeyShape,
  /** The key's accesses per second. The rate is estimated from a sample, with most weight on the last half minute. */
  opsPerSecond: rateSchema,
  /** The margin of error of `opsPerSecond`, at about 95 % confidence. */
  errorPerSecond: rateSchema,
  /** This key's share of all accesses to the table's keys, from 0 to 1. */
  share: rateSchema,
});
export type HotKey = z.infer<typeof hotKeySchema>;

const largeKeySchema = z.object({
  ...shownKeyShape,
  /** The key's type, as the TYPE command returns it. */
  type: z.string(),
  /** The uncompressed size of the key and its value, measured when the request was answered. */
  sizeBytes: countSchema,
});
export type LargeKey = z.infer<typeof largeKeySchema>;

export const keysReplySchema = z.object({
  table: tableNameSchema,
  /** `hot` has the hottest key first, and `large` the largest. */
  hot: z.array(hotKeySchema),
  large: z.array(largeKeySchema),
  /** `sampledKeys` is the size of the random sample. `totalKeys` counts all keys on the nodes that answered. */
  sampledKeys: countSchema,
  totalKeys: countSchema,
  missing: missingSchema,
});
export type KeysReply = z.infer<typeof keysReplySchema>;

export const slowEntrySchema = z.object({
  /** The entry's id in SLOWLOG GET of its node. */
  id: countSchema,
  /** When the command ran, in ms since 1970. The resolution is one second. */
  atMs: countSchema,
  durationMicros: countSchema,
  /** The command and its arguments, truncated as in SLOWLOG GET. They contain no passwords. */
  args: z.array(z.string().max(1024)).max(32),
  client: z.string().max(256),
  clientName: z.string().max(1024),
});

const slowCommandSchema = z.object({ ...slowEntrySchema.shape, node: nodeNameSchema });
export type SlowCommand = z.infer<typeof slowCommandSchema>;

export const slowCommandsReplySchema = z.object({
  table: tableNameSchema,
  /** The slow commands, newest first. */
  commands: z.array(slowCommandSchema),
  missing: missingSchema,
});
export type SlowCommandsReply = z.infer<typeof slowCommandsReplySchema>;

export type EventKind =
  | "Failover"
  | "Election"
  | "MajorityLost"
  | "LostWrites"
  | "HandOver"
  | "LoadSpread"
  | "Move"
  | "Drain"
  | "NodeJoined"
  | "NodeDown"
  | "NodeBusy"
  | "NodeUp"
  | "NodeRetired"
  | "ManagerElected"
  | "Table"
  | "Quota"
  | "Eviction"
  | "TableFull"
  | "TableHasRoom"
  | "Users"
  | "Backup"
  | "BackupGap"
  | "Restore"
  | "Standby"
  | "RangeTooLarge"
  | "RangeTooHot"
  | "RangeSizeEven"
  | "RangeLoadEven";

/**
 * An event of the time line. Occurrences of one kind in quick succession are merged,
 * which updates `untilMs`, `tables` and `text`.
 */
export const clusterEventSchema = z.object({
  /** The event's id. A later event has a higher id. */
  id: countSchema,
  atMs: countSchema,
  /** The time of the last occurrence, if several were merged into this event. */
  untilMs: countSchema.optional(),
  /** An EventKind. Later versions may add others. */
  kind: z.string(),
  severity: z.enum(["info", "warning", "error"]),
  node: nodeNameSchema.optional(),
  /** The slot of the range that the event is about. Absent unless the event concerns one range of one table. */
  slot: countSchema.optional(),
  /** The tables that the event concerns, truncated to MAX_EVENT_TABLES. `tableCount` is their full number. */
  tables: z.array(tableNameSchema),
  tableCount: countSchema,
  /** A one-line description of the event, without a timestamp. */
  text: z.string(),
});
export type ClusterEvent = z.infer<typeof clusterEventSchema>;

export const eventsQuerySchema = z.object({
  /** Selects the events that list this table, and those whose list of tables is truncated. */
  table: tableNameSchema.optional(),
  limit: z.coerce.number().int().min(1).max(MAX_EVENTS).default(MAX_EVENTS),
});

export const eventsReplySchema = z.object({
  /** The events, newest first. */
  events: z.array(clusterEventSchema),
});
export type EventsReply = z.infer<typeof eventsReplySchema>;

/** What a hand-over of all of a node's leaders would do now. */
export const handOverPreviewSchema = z.object({
  ...changedReplySchema.shape,
  node: nodeNameSchema,
  /** `leads` counts the slots that the node leads. `kept` counts those that no follower can take over now. */
  leads: countSchema,
  kept: countSchema,
  successors: z.array(z.object({ node: nodeNameSchema, slots: countSchema })),
  /** The counts `leads` and `kept` for each table, sorted by `kept` in descending order. At most 100 tables are listed. */
  tables: z.array(z.object({ table: tableNameSchema, leads: countSchema, kept: countSchema })),
});
export type HandOverPreview = z.infer<typeof handOverPreviewSchema>;

/** `GET /v1/moves` as it would be if the node were draining. */
export const drainPreviewSchema = z.object({
  ...movesReplySchema.omit({ summary: true }).shape,
  node: nodeNameSchema,
  /** `replicas` counts the node's replicas. `kept` counts those that the drain could not move. */
  replicas: countSchema,
  kept: countSchema,
  obstacles: movesReplySchema.shape.summary.shape.obstacles,
});
export type DrainPreview = z.infer<typeof drainPreviewSchema>;
