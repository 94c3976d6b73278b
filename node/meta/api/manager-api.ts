/**
 * The messages of the manager's HTTP API: one schema and one type for each (docs/formats/metadata.md, "HTTP API").
 * The OpenAPI document, the server's checks and the clients' types all come from here. Additive changes only: an
 * unknown field is dropped by an older reader.
 */

import { z } from "zod";
import { clockReportSchema, slotsAheadSchema } from "../reports/clock-report.ts";
import { diskForecastSchema } from "../reports/disk-forecast.ts";
import { diskReportSchema } from "../reports/disk-report.ts";
import { engineReportSchema } from "../reports/engine-report.ts";
import { failingCopiesSchema } from "../reports/failing-copies.ts";
import { nodeBusySchema } from "../reports/node-busy.ts";
import { orderedKeysReportSchema, orderedKeysStatusSchema } from "../reports/ordered-keys-report.ts";
import { heldQuotaSchema, quotaReportSchema, quotaStatusSchema } from "../reports/quota-report.ts";
import { threadReportSchema, threadShareSchema } from "../reports/thread-report.ts";
import {
  anySlotCountSchema,
  clientRoutingSchema,
  clusterIdSchema,
  consistencySchema,
  countSchema,
  HASH_SLOTS_FAULT,
  MAX_NODES,
  MAX_TABLES,
  minInSyncSchema,
  nodeConfigSchema,
  nodeIdSchema,
  nodeNameSchema,
  nodeStateSchema,
  passwordHashesSchema,
  replicaCountSchema,
  replicaIdSchema,
  specUsersSchema,
  splitKeysSchema,
  startIdSchema,
  storedPrioritySchema,
  tableIdSchema,
  tableModulesSchema,
  tableNameSchema,
  tableQuotaSchema,
  urlSchema,
  userNameSchema,
} from "../schemas.ts";
import { isSlotCount } from "../slot.ts";
import { readOnlyStatusSchema } from "../tables/read-only.ts";
import { restoreSourceSchema } from "../tables/restore-source.ts";
import { MAX_USERS_OF_TABLE } from "../tables/table-users.ts";
import { managersSchema, topologyDocumentSchema, topologyNodeSchema } from "../topology/codec.ts";
import { topologyDeltaSchema } from "../topology/delta.ts";
import { externalAccessSchema } from "../topology/external-access.ts";
import { backupSpecSchema, backupStatusSchema, restoreStatusSchema } from "./backup-api.ts";
import { findingSchema } from "./findings-api.ts";
import { machineSchema, machineZonesSchema, replicaSpreadSchema } from "./machines-api.ts";
import {
  clusterPlacementSchema,
  copyReportSchema,
  moveSummarySchema,
  slotLoadSchema,
  tablePlacementSchema,
} from "./moves-api.ts";
import { nodePressureSchema } from "./pressure-api.ts";
import { unevenRangeSchema } from "./ranges-api.ts";
import { replaceAfterSecondsSchema } from "./replacement-api.ts";
import { standbySpecSchema, standbyStatusSchema } from "./standby-api.ts";

/** What a replica's position says beside term and index. It leads, or follows the leader's tail. */
export const REPLICA_IN_SYNC = 0;
/** In the middle of a snapshot: no candidate for leadership. */
export const REPLICA_COPYING = 1;
/** Recovering after a start, or behind the leader and catching up from the log. */
export const REPLICA_CATCHING_UP = 2;
/** It is not in sync, but was a moment before its leader was last heard: it may take over. From feature level 2 on. */
export const REPLICA_ORPHANED = 3;

/** A replica of a consistent table was elected in the term that it reports, and serves. */
export const REPLICA_ELECTED = 1;
/** Also, the voters of the topology on its disk are established: one of them may be changed. */
export const REPLICA_SETTLED = 2;

/** `[replica id, highest term, last index, state]`. An elected leader adds REPLICA_ELECTED or REPLICA_SETTLED. */
const replicaPositionSchema = z.tuple([
  replicaIdSchema,
  countSchema,
  countSchema,
  z.int().min(0).max(3),
  z.int().min(1).max(2).optional(),
]);
export type ReplicaPosition = z.infer<typeof replicaPositionSchema>;

/** A node holds at most every slot of its tables; the limit bounds the body. */
export const MAX_POSITIONS = 200_000;
const MAX_HEARTBEAT_TABLES = 4096;
const LAST_DATE_MS = 8.64e15;

export const registerRequestSchema = z.object({
  nodeId: nodeIdSchema,
  /** New at every process start. */
  startId: startIdSchema,
  ...topologyNodeSchema.omit({ id: true, state: true }).shape,
  /** The machine that it runs on; absent if it was not given one. */
  machine: machineSchema.optional(),
  /** Version of the program. */
  programVersion: z.string().max(64),
  maxFeatureLevel: z.int().min(1),
  /** The epoch of the topology that the node has; 0 for none. */
  knownEpoch: countSchema,
  /** The highest id of a table in that topology. */
  knownTable: countSchema.optional(),
  /** Every replica that it holds. */
  replicas: z.array(replicaPositionSchema).max(MAX_POSITIONS),
});
export type RegisterRequest = z.infer<typeof registerRequestSchema>;

/** The zone label of the node's machine, which the node shows to clients unless it has a zone of its own. Absent if unknown, and before 0.4.0. */
const machineZoneSchema = z.string().max(63).optional();

/** What every reply to a node carries, so that it finds the managers. */
const managerListSchema = {
  managers: managersSchema,
  leaderUrl: urlSchema,
};

export const registerReplySchema = z.object({
  clusterId: clusterIdSchema,
  /** `retired`: this id is no member any more; set its data aside and join with a new id. */
  state: nodeStateSchema,
  /** The terms for this start are in the topology of this epoch and later ones. */
  epoch: countSchema,
  heartbeatMs: z.int().min(10),
  machineZone: machineZoneSchema,
  ...managerListSchema,
});
export type RegisterReply = z.infer<typeof registerReplySchema>;

const nodeLoadSchema = z.object({
  /** Commands of its own clients, wherever they run. */
  opsPerSecond: z.number().min(0),
  /** Commands that it executes, including forwarded ones. Absent before 0.4.0. */
  executedPerSecond: z.number().min(0).optional(),
  connectedClients: countSchema,
  memoryBytes: countSchema,
  /** Unlike `memoryBytes`, `usedBytes` leaves out mapped files, which the kernel can drop. Absent before 0.4.0. */
  memory: z.object({ usedBytes: countSchema, limitBytes: countSchema }).optional(),
  diskBytes: countSchema,
  /** What its disk takes before writes are refused; absent: not known. */
  roomBytes: countSchema.optional(),
  /** What copies may take of that, because they leave room for a compaction. Absent: all of it. */
  copyRoomBytes: countSchema.optional(),
  disk: diskReportSchema.optional(),
  /** Absent while it knows the clock of no other machine. */
  clock: clockReportSchema.optional(),
  /** Absent instead of empty. */
  slotsAhead: slotsAheadSchema.optional(),
  /** Absent instead of empty. */
  failingCopies: failingCopiesSchema.optional(),
  storage: engineReportSchema.optional(),
  /** `[table id, keys, bytes]` of the slots that the node leads. */
  tables: z.array(z.tuple([tableIdSchema, countSchema, countSchema])).max(MAX_HEARTBEAT_TABLES),
  /** One for each table with a quota; absent if there is none. */
  quotas: z.array(quotaReportSchema).max(MAX_HEARTBEAT_TABLES).optional(),
  /** One for each table with ordered keys of which it has replicas; absent if there is none. */
  orderedKeys: z.array(orderedKeysReportSchema).max(MAX_HEARTBEAT_TABLES).optional(),
  thread: threadReportSchema.optional(),
  /** Log entries that it has set aside since its start, and when it last did, ms since 1970. */
  lostWrites: z.object({ entries: countSchema, atMs: countSchema.max(LAST_DATE_MS) }).optional(),
});
export type NodeLoad = z.infer<typeof nodeLoadSchema>;

const peerReportSchema = z.object({
  node: nodeIdSchema,
  isReachable: z.boolean(),
  /** For how long there has been no link to it. */
  silentMs: countSchema,
  /** Since it last answered a heartbeat; absent if it never did. */
  heardAgoMs: countSchema.optional(),
  /** It has not answered for the time of detection. */
  isMissed: z.boolean().optional(),
});
export type PeerReport = z.infer<typeof peerReportSchema>;

const secretIdsSchema = z.array(z.string().regex(/^[0-9a-f]{16}$/)).max(2);

/** `[replica id, the term that it was given, the highest term that it has seen on any replica]`. */
const usedTermSchema = z.tuple([replicaIdSchema, countSchema, countSchema]);
export type UsedTerm = z.infer<typeof usedTermSchema>;

/** A peer's process that has stopped cleanly, and the replicas whose logs end where the peer's did. */
const stopRecordReportSchema = z.object({
  node: nodeIdSchema,
  startId: startIdSchema,
  replicas: z.array(replicaIdSchema).max(MAX_POSITIONS),
});
export type StopRecordReport = z.infer<typeof stopRecordReportSchema>;

export const heartbeatRequestSchema = z.object({
  nodeId: nodeIdSchema,
  startId: startIdSchema,
  knownEpoch: countSchema,
  /** Counts the heartbeats of this start, so that a late one is not taken. Absent from 0.1.0. */
  sequence: countSchema.optional(),
  /** As in the registration. */
  machine: machineSchema.optional(),
  /** Whether clients are served (recovered, a topology known). */
  isReady: z.boolean(),
  /** `positions` are all, not only those that changed. */
  isFull: z.boolean(),
  positions: z.array(replicaPositionSchema).max(MAX_POSITIONS),
  load: nodeLoadSchema,
  peers: z.array(peerReportSchema).max(MAX_NODES),
  /** The ids of the cluster's secrets that it accepts, the one in use first (node/base/auth/cluster-secret.ts). */
  secretIds: secretIdsSchema.optional(),
  /** Tables that it holds something of under ids that other tables have, by the names that they had. */
  displacedTables: z.array(tableNameSchema).max(MAX_TABLES).optional(),
  /** The epoch of the topology on its disk. */
  keptEpoch: countSchema.optional(),
  /** `[node, ms]` for each node that this topology bars or retires: what it granted that node runs out in so many ms. */
  promises: z
    .array(z.tuple([nodeIdSchema, countSchema]))
    .max(MAX_NODES)
    .optional(),
  /** Replicas that may have lost acknowledged entries when the machine went down, and have not caught up since. */
  suspectReplicas: z.array(replicaIdSchema).max(MAX_POSITIONS).optional(),
  /** From feature level 4 on. */
  stopRecords: z.array(stopRecordReportSchema).max(MAX_NODES).optional(),
  /** Followers of tables with `minInSyncReplicas` that have no link to their leader, and lack nothing that they were counted for. */
  intactReplicas: z.array(replicaIdSchema).max(MAX_POSITIONS).optional(),
  /** Replicas that cannot lead, because the term that a manager gave them is already in use. */
  usedTerms: z.array(usedTermSchema).max(MAX_POSITIONS).optional(),
  /** The loads of all slots that it leads and that have data or load. Sent with every full report, and every few seconds. */
  slotLoads: z.array(slotLoadSchema).max(MAX_POSITIONS).optional(),
  /** The copies that it is taking, or has failed to take. */
  copies: z.array(copyReportSchema).max(MAX_POSITIONS).optional(),
});
export type HeartbeatRequest = z.infer<typeof heartbeatRequestSchema>;

export const heartbeatReplySchema = z.object({
  epoch: countSchema,
  state: nodeStateSchema,
  /** This manager does not know this start: register again. */
  mustRegister: z.boolean(),
  /** Send all positions next time. */
  wantsFull: z.boolean(),
  /** Somebody watches the cluster: poll for questions (insight-relay.ts). */
  isWatched: z.boolean().optional(),
  /** For so long from the sending of the request the manager helps nobody to replace this node. 0 from feature level 2 on. */
  grantMs: countSchema,
  machineZone: machineZoneSchema,
  ...managerListSchema,
});
export type HeartbeatReply = z.infer<typeof heartbeatReplySchema>;

/** A topology that a node was sent once and that the metadata do not know: an older copy of them was put back. */
export const reportTopologyRequestSchema = z.object({ topology: topologyDocumentSchema });
export type ReportTopologyRequest = z.infer<typeof reportTopologyRequestSchema>;

/** What is in it and is newer is part of the topology of this epoch and later ones. */
export const reportTopologyReplySchema = z.object({ epoch: countSchema });

/** The longest wait of a long poll. */
export const MAX_POLL_MS = 30_000;

export const topologyReplySchema = z.union([
  z.object({ kind: z.literal("whole"), topology: topologyDocumentSchema }),
  z.object({ kind: z.literal("delta"), delta: topologyDeltaSchema }),
  z.object({ kind: z.literal("same"), epoch: countSchema }),
]);
export type TopologyReply = z.infer<typeof topologyReplySchema>;

/** Who wants something: the UID of an object, or any stable text. */
const intentSchema = {
  owner: z.string().min(1).max(128),
  generation: countSchema,
  /** Another owner takes over: the cluster id, to show that this cluster is meant. */
  adopt: clusterIdSchema.optional(),
};

export const clusterSpecSchema = z.object({
  /** How many nodes are expected: new tables wait for them. */
  nodes: z.int().min(1).max(256),
  adminPasswordHashes: passwordHashesSchema,
  /** Options that nodes take over while they run; absent: none. */
  nodeConfig: nodeConfigSchema.optional(),
  /** The feature level does not rise above it; absent: it rises once every process knows a higher one. */
  featureLevel: z.int().min(1).optional(),
  /** Absent: Automatic, after two seconds. */
  failover: z
    .object({
      mode: z.enum(["Automatic", "Manual"]),
      detectionSeconds: z.int().min(1).max(300),
      /** Absent: never. It needs feature level 4. */
      replaceAfterSeconds: replaceAfterSecondsSchema.optional(),
    })
    .optional(),
  /** Absent: DEFAULT_PLACEMENT. */
  placement: clusterPlacementSchema.optional(),
  /** Absent: none is known. Placement uses them from feature level 3 on. */
  machineZones: machineZonesSchema.optional(),
  /** Absent: all clients are given the same addresses. It takes effect at feature level 3. */
  external: externalAccessSchema.optional(),
  /** Absent: no table is archived. It takes effect at feature level 3. */
  backup: backupSpecSchema.optional(),
});
export type ClusterSpec = z.infer<typeof clusterSpecSchema>;

export const putClusterRequestSchema = z.object({ ...intentSchema, spec: clusterSpecSchema });
export type PutClusterRequest = z.infer<typeof putClusterRequestSchema>;

export const clusterReplySchema = z.object({
  clusterId: clusterIdSchema,
  epoch: countSchema,
  owner: z.string().nullable(),
  generation: countSchema,
  spec: clusterSpecSchema.nullable(),
});
export type ClusterReply = z.infer<typeof clusterReplySchema>;

export const tableSpecSchema = z.object({
  /** A power of two, or one more than there are `splitKeys`. */
  slots: anySlotCountSchema,
  /** null: min(2, nodes of the cluster), and at least one more than `minInSyncReplicas`; 3 for a consistent table. */
  replicas: replicaCountSchema.nullable(),
  consistency: consistencySchema,
  clientRouting: clientRoutingSchema,
  passwordHashes: passwordHashesSchema,
  /** Absent: 0. More needs feature level 2. */
  minInSyncReplicas: minInSyncSchema.optional(),
  /** Absent: Spread, and anywhere. Anything else needs feature level 2. */
  leaders: z.enum(["Spread", "Together"]).optional(),
  placement: tablePlacementSchema.optional(),
  /** The table is created closed to clients, until a restore ends. It needs feature level 3. */
  restore: z.literal(true).optional(),
  /** Absent: 7.0. Like `users`, `quota` and the routing Standalone, it needs feature level 3. */
  redisVersion: z.literal("7.4").optional(),
  /** The declared users. Those of ACL SETUSER stay when this changes. */
  users: specUsersSchema.optional(),
  /** Its `maxConnections` needs feature level 4. */
  quota: tableQuotaSchema.optional(),
  /** Absent: Normal. It needs feature level 4. */
  priority: storedPrioritySchema.optional(),
  /** Clients cannot write. It needs feature level 4. */
  readOnly: z.literal(true).optional(),
  /** The modules that MODULE LIST, HELLO and INFO name. It needs feature level 4. */
  modules: tableModulesSchema.optional(),
  /** The table follows another table's archive. It is set only at creation, and needs feature level 4. */
  replicaOf: standbySpecSchema.optional(),
  /** Every replica keeps an ordered index of its keys. Always set with `splitKeys`. Both need feature level 3. */
  orderedKeys: z.literal(true).optional(),
  /** Present exactly in a table with `distribution: Range`. They never change. */
  splitKeys: splitKeysSchema.optional(),
});
export type TableSpec = z.infer<typeof tableSpecSchema>;

/** A spec as it may be put. The managers store it as a TableSpec. */
const requestedSpecSchema = tableSpecSchema
  .extend({
    /**
     * Ignored with `splitKeys`. Send 0 then: managers that would drop `splitKeys` refuse that.
     * With `replicaOf`, this, `splitKeys`, `distribution` and `leaders` are ignored. Send 0 and no `splitKeys` then, for the same reason.
     */
    slots: z.int(),
    orderedKeys: z.boolean().optional(),
    /** Absent: Range if there are `splitKeys`, else Hash. */
    distribution: z.enum(["Hash", "Range"]).optional(),
  })
  .refine((spec) => spec.replicaOf || spec.splitKeys || spec.distribution === "Range" || isSlotCount(spec.slots), {
    message: HASH_SLOTS_FAULT,
    path: ["slots"],
  });

export const putTableRequestSchema = z.object({
  ...intentSchema,
  spec: requestedSpecSchema,
  /** Not applied and not stored. The manager shows it for a minute, or until the table's next PUT. */
  heldQuota: heldQuotaSchema.optional(),
  /** With `spec.restore`. It is stored from feature level 4 on, and cannot change once the restore has finished. */
  restoreSource: restoreSourceSchema.optional(),
});
export type PutTableRequest = z.infer<typeof putTableRequestSchema>;
export type RequestedSpec = PutTableRequest["spec"];
/** A request whose spec is in the stored form, so that it can be compared with what the managers have. */
export type TableDeclaration = Omit<PutTableRequest, "spec"> & { readonly spec: TableSpec };

export const deleteTableRequestSchema = z.object(intentSchema);
export type DeleteTableRequest = z.infer<typeof deleteTableRequestSchema>;

/**
 * True while the leader was elected a moment ago and waits to hear what this is derived from: then aliveness, leaders and
 * replicas in sync are not known yet, whatever the other fields say. Absent: they are; so too from 0.1.0 and older.
 */
const settlingSchema = { isSettling: z.boolean().optional() };

const slotCountsSchema = z.object({
  total: countSchema,
  withLeader: countSchema,
  /** Slots with fewer replicas than wanted, or with one that is not in sync. */
  underReplicated: countSchema,
  /** Slots whose data were only on nodes that are gone: no replica is left, or only empty ones. */
  lost: countSchema,
  /** Slots that are led and have fewer followers in sync than `minInSyncReplicas`; absent: none. */
  refusingWrites: countSchema.optional(),
  /** Slots of a consistent table of which no majority of voters is alive; absent: none. */
  withoutMajority: countSchema.optional(),
  /** Slots of which a replica is moving; absent: none. */
  migrating: countSchema.optional(),
});
export type SlotCounts = z.infer<typeof slotCountsSchema>;

export const tableReplySchema = z.object({
  id: tableIdSchema,
  name: tableNameSchema,
  owner: z.string(),
  generation: countSchema,
  spec: tableSpecSchema,
  /** Members that have not taken over its passwords and declared users as they are now, by name. */
  behind: z.array(nodeNameSchema).max(MAX_NODES).optional(),
  /** The number of replicas that is aimed at now. */
  replicas: countSchema,
  slots: slotCountsSchema,
  keys: countSchema,
  bytes: countSchema,
  /** Every slot has a leader that was heard of lately, and every follower is in sync. */
  isReady: z.boolean(),
  /** Given where `leaders` is Together: whether all slots have the same nodes and one leader by now. */
  isTogether: z.boolean().optional(),
  /** The mode that holds now, given while it is not yet the one of `spec`. */
  presentConsistency: consistencySchema.optional(),
  /** Given once a table with a `placement` is placed: its replicas on nodes that this does not allow. */
  misplaced: countSchema.optional(),
  /** Absent if no restore has begun. `isReady` is about the slots, and can be true during a restore. */
  restore: restoreStatusSchema.optional(),
  /** As in the last PUT that had one, from feature level 4 on. */
  restoreSource: restoreSourceSchema.optional(),
  /** Given if `spec` has a quota. `bytes` is what counts against `maxBytes`. It has no effect on `isReady`. */
  quota: quotaStatusSchema.optional(),
  /** Absent if it is not known, as with nodes before 0.4.0. */
  thread: threadShareSchema.optional(),
  /** As in the last PUT. It has no effect on `isReady`. */
  heldQuota: heldQuotaSchema.optional(),
  /** Given if `spec` has `orderedKeys`: how far the index is built. It has no effect on `isReady`. */
  orderedKeys: orderedKeysStatusSchema.optional(),
  /** Given if `spec` has `readOnly`, and while its removal reaches the nodes. It has no effect on `isReady`. */
  readOnly: readOnlyStatusSchema.optional(),
  /** Given for a standby, and for good after its promotion. It has no effect on `isReady`. A `Waiting` one has no slots. */
  standby: standbyStatusSchema.optional(),
  /** The ranges that are far larger or hotter than the others; absent: none. It has no effect on `isReady`. */
  unevenRanges: z.array(unevenRangeSchema).optional(),
  /** The names of the users that ACL SETUSER created; absent: none. The declared ones are in `spec`. */
  dynamicUsers: z.array(userNameSchema).max(MAX_USERS_OF_TABLE).optional(),
  /** What is wrong with the table or its nodes, the most harmful first. Absent from managers before 0.4.0. */
  findings: z.array(findingSchema).optional(),
  /** Some of the findings as sentences, for readers before 0.4.0. */
  notes: z.array(z.string()),
  ...settlingSchema,
});
export type TableReply = z.infer<typeof tableReplySchema>;

/** What a node holds of one table. */
const tableHoldingSchema = z.object({
  table: tableNameSchema,
  leads: countSchema,
  replicas: countSchema,
  /** Slots of which no other member has a replica. */
  only: countSchema,
});
export type TableHolding = z.infer<typeof tableHoldingSchema>;

/** Around a restart of a node: how long what it led was not served, and when that ended, ms since 1970. */
const leadPauseSchema = z.object({ slots: countSchema, durationMs: countSchema, endedMs: countSchema });
export type LeadPause = z.infer<typeof leadPauseSchema>;

export const nodeReplySchema = z.object({
  ...topologyNodeSchema.shape,
  /** The machine that it last reported, and the zone of that machine; each absent if unknown. */
  machine: machineSchema.optional(),
  machineZone: z.string().optional(),
  programVersion: z.string(),
  /** Heard of within the last few heartbeats. */
  isAlive: z.boolean(),
  isReady: z.boolean(),
  /**
   * `up`, `starting`, `busy`, `down` or `unknown`. Unlike `isAlive`, it counts what the peers report.
   * Given for members in the list of nodes, by managers from 0.4.0 on.
   */
  liveness: z.string().max(32).optional(),
  silentMs: countSchema.nullable(),
  knownEpoch: countSchema,
  leads: countSchema,
  replicas: countSchema,
  load: nodeLoadSchema.nullable(),
  /** Absent if its disk is not filling, or if this manager has not watched it for long enough. */
  diskForecast: diskForecastSchema.optional(),
  /** Its storage engine. Absent until this manager has heard the node, and while an empty database has none. */
  engine: z.string().max(32).optional(),
  /** The ids of the cluster's secrets that it accepts, the one in use first. Absent if it did not report them. */
  secretIds: secretIdsSchema.optional(),
  /** What it says of its peers. */
  unreachablePeers: z.array(nodeIdSchema),
  /** Present while its heartbeat is overdue and its liveness probe answers that its main thread is blocked. */
  busy: nodeBusySchema.optional(),
  /** It hands over what it leads, and is handed nothing until its next start. */
  isRelieved: z.boolean().optional(),
  /** It gets no lease, because followers are about to take over from it. */
  isBarred: z.boolean().optional(),
  /** Who had it drained; null where nobody did. Absent from managers of 0.1.0 and older. */
  drainedBy: z.string().nullable().default(null),
  /** The manager is replacing it, and other nodes have all its data, so its disk may be given up. */
  isDiskDispensable: z.literal(true).optional(),
  /** The pause of its last restart that this manager saw; null where it led nothing, or none was seen. */
  lastPause: leadPauseSchema.nullable().default(null),
  /** When a replica of it last had all that its leader has, for the first time since the node started; ms since 1970. */
  lastSyncMs: countSchema.optional(),
  /** What it holds, by table, the largest first, at most 100: where one node alone was asked for. */
  tables: z.array(tableHoldingSchema).optional(),
  ...settlingSchema,
});
export type NodeReply = z.infer<typeof nodeReplySchema>;

/** `kind` is `Failover` or `LostWrites`, and later versions may add others. `text` is one line and begins with the time. */
const incidentSchema = z.object({ kind: z.string(), atMs: countSchema, text: z.string() });
export type Incident = z.infer<typeof incidentSchema>;

/** `reason` is `DiskFull`, `DiskWriteFailed`, `DataDamaged` or `PeerUnreachable`, and later versions may add others. */
const writeFaultSchema = z.object({ reason: z.string(), text: z.string() });

export const statusReplySchema = z.object({
  clusterId: clusterIdSchema,
  epoch: countSchema,
  featureLevel: countSchema,
  /** The highest level that the leading manager knows; absent from 0.1.0, which knows 1. */
  maxFeatureLevel: countSchema.optional(),
  leader: z.object({ id: startIdSchema, url: urlSchema }),
  /** The ids of the cluster's secrets that the leader accepts, the one in use first. */
  secretIds: secretIdsSchema.optional(),
  managers: managersSchema,
  nodes: z.object({ desired: countSchema, registered: countSchema, alive: countSchema, ready: countSchema }),
  tables: z.object({ total: countSchema, ready: countSchema }),
  slots: slotCountsSchema,
  /** Members that have not taken over the options, or the passwords of administrator and tables, as they are now. */
  behind: z
    .object({ config: z.array(nodeNameSchema).max(MAX_NODES), credentials: z.array(nodeNameSchema).max(MAX_NODES) })
    .optional(),
  /** For each failed node that still leads slots, what a person must do. These are among the notes, too. */
  failoverObstacles: z.array(z.string()).optional(),
  /** Absent at feature level 1, where nothing moves, and while the manager is settling. */
  moves: moveSummarySchema.optional(),
  /** Absent without `moves`, while replicas move, and from managers before 0.4.0. */
  pressure: z.array(nodePressureSchema).optional(),
  /** Absent while no node reports a machine. */
  spread: replicaSpreadSchema.optional(),
  /** Absent unless the desired state has `backup`. It has no effect on `isReady`. */
  backup: backupStatusSchema.optional(),
  /** The latest of the last hour. */
  incidents: z.array(incidentSchema).optional(),
  /** Why the metadata store takes no writes; absent while it does. */
  storeFault: z.string().optional(),
  /** Why writes fail although their slots have a leader; absent while none do. These are among the notes, too. */
  writeFaults: z.array(writeFaultSchema).optional(),
  /** All expected nodes are ready and have applied the desired state, every table is ready, and there is no write fault. */
  isReady: z.boolean(),
  /** What is wrong, the most harmful first. Absent from managers before 0.4.0. */
  findings: z.array(findingSchema).optional(),
  /** Some of the findings as sentences, for readers before 0.4.0. */
  notes: z.array(z.string()),
  ...settlingSchema,
});
export type StatusReply = z.infer<typeof statusReplySchema>;

export const restartSafetyReplySchema = z.object({
  isSafe: z.boolean(),
  /** Slots that would take no writes, with the reason, at most 100 of them. */
  blockers: z.array(z.object({ table: tableNameSchema, slot: countSchema, reason: z.string() })),
  blockerCount: countSchema,
});
export type RestartSafetyReply = z.infer<typeof restartSafetyReplySchema>;
