/**
 * What the console and `pika status --table` read from the managers: live figures, slots, hot and large keys, slow commands,
 * events and previews (docs/formats/metadata.md, "Watching a cluster"). No call changes the cluster.
 * Times are milliseconds since 1970. Keys, arguments and client names are escaped (base/text/escape-bytes.ts).
 */

import { z } from "zod";
import { countSchema, nodeIdSchema, nodeNameSchema, tableNameSchema } from "../schemas.ts";
import { changedReplySchema } from "./leadership-api.ts";
import { movesReplySchema } from "./moves-api.ts";

/** The limit for each list of keys. */
export const MAX_SHOWN_KEYS = 20;
export const MAX_SLOW_COMMANDS = 50;
/** Longer keys are cut. */
export const MAX_KEY_BYTES = 256;
export const MAX_EVENTS = 512;
/** An event names so many of its tables. */
export const MAX_EVENT_TABLES = 8;

const rateSchema = z.number().min(0);

/** The nodes whose part an answer lacks. `silent`: it did not answer in time. `tooOld`: it runs a version before 0.3.0. */
export const missingSchema = z.array(z.object({ node: nodeNameSchema, reason: z.enum(["down", "silent", "tooOld"]) }));
export type MissingNode = z.infer<typeof missingSchema>[number];

/** Over the last second or two. A command counts on the node that its client is connected to. */
const trafficSchema = z.object({
  commandsPerSecond: rateSchema,
  errorsPerSecond: rateSchema,
  hitsPerSecond: rateSchema,
  missesPerSecond: rateSchema,
  clients: countSchema,
  /** Percentiles of the time until the reply was there; null without commands. */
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
   * `down` as soon as most of its peers have lost it, which is before `isAlive` of `GET /v1/nodes` turns false.
   * `unknown`: this manager was just elected and has not heard it yet.
   */
  state: z.enum(["up", "starting", "down", "unknown"]),
  /** null for a node in `missing`. */
  traffic: trafficSchema.nullable(),
  /** The rest is from its heartbeats, and null while it is down. `memoryBytes` is the resident size. */
  memoryBytes: countSchema.nullable(),
  /** What its data take, and the size and free space of its volume. */
  diskBytes: countSchema.nullable(),
  volumeBytes: countSchema.nullable(),
  availableBytes: countSchema.nullable(),
});
export type LiveNode = z.infer<typeof liveNodeSchema>;

const liveTableSchema = z.object({ name: tableNameSchema, ...trafficSchema.shape });

export const liveReplySchema = z.object({
  atMs: countSchema,
  total: trafficSchema,
  /** All members, by name. */
  nodes: z.array(liveNodeSchema),
  /** The busiest first. A table without commands and clients is left out. */
  tables: z.array(liveTableSchema),
  missing: missingSchema,
});
export type LiveReply = z.infer<typeof liveReplySchema>;

const shownReplicaSchema = z.object({
  /** An index into `nodes`. */
  node: countSchema,
  role: z.enum(["leader", "follower", "learner"]),
  /** A leader is `inSync` while it serves. */
  state: z.enum(["inSync", "catchingUp", "copying", "down"]),
});
export type ShownReplica = z.infer<typeof shownReplicaSchema>;

const holderSchema = z.object({
  name: nodeNameSchema,
  isUp: z.boolean(),
  /** Its replicas by role. */
  leads: countSchema,
  follows: countSchema,
  learns: countSchema,
  /** Its replicas that are not in sync. */
  outOfSync: countSchema,
  /** The size of all its replicas. */
  bytes: countSchema,
  /** The figures of the slots that it leads; `keys` is null if it did not answer. */
  keys: countSchema.nullable(),
  opsPerSecond: rateSchema,
});
export type SlotHolder = z.infer<typeof holderSchema>;

/** `layout` and the four arrays after it have one element for each slot, and are empty until the table is placed. */
export const slotsReplySchema = z.object({
  ...changedReplySchema.shape,
  table: tableNameSchema,
  /** The nodes that hold a replica, by name. */
  nodes: z.array(holderSchema),
  /** The distinct lists of replicas. The leader, if there is one, comes first. */
  layouts: z.array(z.array(shownReplicaSchema)),
  /** An index into `layouts`. */
  layout: z.array(countSchema),
  bytes: z.array(countSchema),
  /** null where the leader did not answer. */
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
  /** The end of each slot's log, without the leader's trailing housekeeping. null where no serving leader answered, and below feature level 4. */
  ends: z.array(z.object({ term: countSchema, index: countSchema }).nullable()),
});
export type LogEndsReply = z.infer<typeof logEndsReplySchema>;

const shownKeyShape = {
  /** Its first MAX_KEY_BYTES bytes, escaped. */
  key: z.string(),
  /** The length of the whole key. */
  keyBytes: countSchema,
  database: countSchema,
  slot: countSchema,
  /** The node that has seen it most. */
  node: nodeNameSchema,
};

const hotKeySchema = z.object({
  ...shownKeyShape,
  /** Estimated from a sample, with most weight on the last half minute. */
  opsPerSecond: rateSchema,
  /** The true rate lies within this distance about 19 times out of 20. */
  errorPerSecond: rateSchema,
  /** Its share of all uses of the table's keys, from 0 to 1. */
  share: rateSchema,
});
export type HotKey = z.infer<typeof hotKeySchema>;

const largeKeySchema = z.object({
  ...shownKeyShape,
  /** As TYPE names it. */
  type: z.string(),
  /** Key and value, uncompressed, measured for this answer. */
  sizeBytes: countSchema,
});
export type LargeKey = z.infer<typeof largeKeySchema>;

export const keysReplySchema = z.object({
  table: tableNameSchema,
  /** The hottest first, and the largest first. */
  hot: z.array(hotKeySchema),
  large: z.array(largeKeySchema),
  /** Records that were drawn at random for this answer, and the keys of the nodes that answered. */
  sampledKeys: countSchema,
  totalKeys: countSchema,
  missing: missingSchema,
});
export type KeysReply = z.infer<typeof keysReplySchema>;

export const slowEntrySchema = z.object({
  /** The entry's id in SLOWLOG GET of its node. */
  id: countSchema,
  /** In whole seconds. */
  atMs: countSchema,
  durationMicros: countSchema,
  /** Shortened as in SLOWLOG GET, without passwords. */
  args: z.array(z.string().max(1024)).max(32),
  client: z.string().max(256),
  clientName: z.string().max(1024),
});

const slowCommandSchema = z.object({ ...slowEntrySchema.shape, node: nodeNameSchema });
export type SlowCommand = z.infer<typeof slowCommandSchema>;

export const slowCommandsReplySchema = z.object({
  table: tableNameSchema,
  /** The newest first. */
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
  | "Users"
  | "Backup"
  | "BackupGap"
  | "Restore"
  | "Standby"
  | "RangeTooLarge"
  | "RangeTooHot"
  | "RangeSizeEven"
  | "RangeLoadEven";

/** Steps of one kind that follow each other closely are one event, whose `untilMs`, tables and text then change. */
export const clusterEventSchema = z.object({
  /** Grows from event to event. */
  id: countSchema,
  atMs: countSchema,
  /** The time of its last step, if it has several. */
  untilMs: countSchema.optional(),
  /** An EventKind. Later versions may add others. */
  kind: z.string(),
  severity: z.enum(["info", "warning", "error"]),
  node: nodeNameSchema.optional(),
  /** Present in an event about one range of one table. */
  slot: countSchema.optional(),
  /** The first MAX_EVENT_TABLES of the `tableCount` tables that it concerns. */
  tables: z.array(tableNameSchema),
  tableCount: countSchema,
  /** One line, without the time. */
  text: z.string(),
});
export type ClusterEvent = z.infer<typeof clusterEventSchema>;

export const eventsQuerySchema = z.object({
  /** Only events that name this table, or more tables than they list. */
  table: tableNameSchema.optional(),
  limit: z.coerce.number().int().min(1).max(MAX_EVENTS).default(MAX_EVENTS),
});

export const eventsReplySchema = z.object({
  /** The newest first. */
  events: z.array(clusterEventSchema),
  /** Whether the next leading manager will know them. That needs feature level 3. */
  isStored: z.boolean(),
});
export type EventsReply = z.infer<typeof eventsReplySchema>;

/** What a hand-over of all of a node's leaders would do now. */
export const handOverPreviewSchema = z.object({
  ...changedReplySchema.shape,
  node: nodeNameSchema,
  /** The slots that it leads, and those of them that no follower can take now. */
  leads: countSchema,
  kept: countSchema,
  successors: z.array(z.object({ node: nodeNameSchema, slots: countSchema })),
  /** The first hundred, those with most kept slots first. */
  tables: z.array(z.object({ table: tableNameSchema, leads: countSchema, kept: countSchema })),
});
export type HandOverPreview = z.infer<typeof handOverPreviewSchema>;

/** `GET /v1/moves` as it would be if the node were draining. */
export const drainPreviewSchema = z.object({
  ...movesReplySchema.omit({ summary: true }).shape,
  node: nodeNameSchema,
  /** The replicas that it holds, and those of them that no move would take away. */
  replicas: countSchema,
  kept: countSchema,
  obstacles: movesReplySchema.shape.summary.shape.obstacles,
});
export type DrainPreview = z.infer<typeof drainPreviewSchema>;
