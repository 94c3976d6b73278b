/**
 * The messages of the manager's HTTP API: one schema and one type for each (docs/formats/metadata.md, "HTTP API").
 * The OpenAPI document, the server's checks and the clients' types all come from here. Readers drop unknown fields.
 * The specs are also decoded from stored metadata of every release. The operator also reads the replies about the status, nodes
 * and tables from clusters of every release. So a field that was added to one of these stays optional.
 */

import { z } from "zod";
import { clockReportSchema, slotsAheadSchema } from "../reports/clock-report.ts";
import { diskForecastSchema } from "../reports/disk-forecast.ts";
import { diskLoadSchema } from "../reports/disk-load.ts";
import { diskReportSchema } from "../reports/disk-report.ts";
import { diskSpeedSchema, peerDisksSchema } from "../reports/disk-speed.ts";
import { engineReportSchema } from "../reports/engine-report.ts";
import { failingCopiesSchema } from "../reports/failing-copies.ts";
import { lateExpirySchema } from "../reports/late-expiry.ts";
import { nodeBusySchema } from "../reports/node-busy.ts";
import { orderedKeysReportSchema, orderedKeysStatusSchema } from "../reports/ordered-keys-report.ts";
import { heldQuotaSchema, quotaReportSchema, quotaStatusSchema } from "../reports/quota-report.ts";
import { readReportSchema } from "../reports/read-report.ts";
import { replayBacklogSchema } from "../reports/replay-backlog.ts";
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
import { replacementSettingsSchema } from "./replacement-api.ts";
import { standbySpecSchema, standbyStatusSchema } from "./standby-api.ts";
import { warmingOrderSchema, warmingReportSchema } from "./warming-api.ts";

/** A replica state in a ReplicaPosition: the replica is the leader, or has caught up with the leader's log. */
export const REPLICA_IN_SYNC = 0;
/** The replica is receiving a snapshot, so it cannot become the leader. */
export const REPLICA_COPYING = 1;
/** A replica state: the replica is recovering after a restart, or is behind its leader and catching up from the log. */
export const REPLICA_CATCHING_UP = 2;
/** The replica is not in sync now, but was until just before it lost contact with its leader. So it may take over. */
export const REPLICA_ORPHANED = 3;

/**
 * A leader status in a ReplicaPosition of a consistent table:
 * the replica has won the election for the reported term, and is serving.
 */
export const REPLICA_ELECTED = 1;
/**
 * A leader status in a ReplicaPosition: the replica is elected and serving,
 * and the last change of its group's voters is complete.
 * The manager waits for this status before it adds or removes another voter.
 */
export const REPLICA_SETTLED = 2;

/**
 * A replica's position, as `[replica id, highest term, last index, state]`.
 * The leader of a consistent table's slot adds a fifth element, REPLICA_ELECTED or REPLICA_SETTLED.
 */
const replicaPositionSchema = z.tuple([
  replicaIdSchema,
  countSchema,
  countSchema,
  z.int().min(0).max(3),
  z.int().min(1).max(2).optional(),
]);
export type ReplicaPosition = z.infer<typeof replicaPositionSchema>;

/** The most replicas that one node can report. It bounds the size of a request. */
export const MAX_POSITIONS = 200_000;
const MAX_HEARTBEAT_TABLES = 4096;
const LAST_DATE_MS = 8.64e15;

export const registerRequestSchema = z.object({
  nodeId: nodeIdSchema,
  /** Identifies this process of the node. Each restart generates a new id. */
  startId: startIdSchema,
  ...topologyNodeSchema.omit({ id: true, state: true }).shape,
  /** The machine that the node runs on. Absent if none was configured. */
  machine: machineSchema.optional(),
  /** Version of the program. */
  programVersion: z.string().max(64),
  maxFeatureLevel: z.int().min(1),
  /** The epoch of the topology that the node has; 0 for none. */
  knownEpoch: countSchema,
  /** The highest table id in the node's topology. */
  knownTable: countSchema.optional(),
  /** The positions of all of the node's replicas. */
  replicas: z.array(replicaPositionSchema).max(MAX_POSITIONS),
  /** Set if the node's volume was restored from a snapshot, and its replicas have not caught up since. */
  isRestored: z.boolean().optional(),
});
export type RegisterRequest = z.infer<typeof registerRequestSchema>;

/**
 * The zone label of the node's machine. A node without a configured zone reports this zone to clients.
 * Absent if the zone is unknown.
 */
const machineZoneSchema = z.string().max(63).optional();

/** Fields in the replies to a node that keep its list of managers up to date. */
const managerListSchema = {
  managers: managersSchema,
  leaderUrl: urlSchema,
};

export const registerReplySchema = z.object({
  clusterId: clusterIdSchema,
  /** `retired` means that this node id is no longer a member. The node must quarantine its data and join with a new id. */
  state: nodeStateSchema,
  /**
   * A restarted node may lead only in new terms, which the manager assigns at registration.
   * This is the first epoch that contains them.
   */
  epoch: countSchema,
  heartbeatMs: z.int().min(10),
  machineZone: machineZoneSchema,
  ...managerListSchema,
});
export type RegisterReply = z.infer<typeof registerReplySchema>;

const nodeLoadSchema = z.object({
  /** Commands from the clients connected to this node, including those that it forwards. */
  opsPerSecond: z.number().min(0),
  /** Commands that the node executes, including those forwarded to it. */
  executedPerSecond: z.number().min(0).optional(),
  connectedClients: countSchema,
  memoryBytes: countSchema,
  /**
   * The node's memory usage and limit. Unlike `memoryBytes`, `usedBytes` excludes mapped files, which the kernel can reclaim.
   */
  memory: z.object({ usedBytes: countSchema, limitBytes: countSchema }).optional(),
  diskBytes: countSchema,
  /** How much more the node can store before it refuses writes. Absent if unknown. */
  roomBytes: countSchema.optional(),
  /** The part of `roomBytes` that slot copies may use, which leaves room for a compaction. If absent, they may use all of it. */
  copyRoomBytes: countSchema.optional(),
  /** The part of `diskBytes` that is log for an archiver which is behind. It is deleted before the disk is full. Absent if 0. */
  archiveLogBytes: countSchema.optional(),
  disk: diskReportSchema.optional(),
  /** Absent if the system has no counters for the disk. */
  diskLoad: diskLoadSchema.optional(),
  diskSpeed: diskSpeedSchema.optional(),
  /** The offset of the node's clock. Absent until the node has compared its clock with another machine's. */
  clock: clockReportSchema.optional(),
  /** The slots whose time is ahead of the node's clock. Absent if there are none. */
  slotsAhead: slotsAheadSchema.optional(),
  /** The slot copies that keep failing. Absent if there are none. */
  failingCopies: failingCopiesSchema.optional(),
  /** The tables whose expiry is behind. Absent if there are none. */
  lateExpiry: lateExpirySchema.optional(),
  storage: engineReportSchema.optional(),
  /** `[table id, keys, bytes]` of the slots that the node leads. */
  tables: z.array(z.tuple([tableIdSchema, countSchema, countSchema])).max(MAX_HEARTBEAT_TABLES),
  /** One report for each table with a quota. Absent if no table has a quota. */
  quotas: z.array(quotaReportSchema).max(MAX_HEARTBEAT_TABLES).optional(),
  /** One report for each table with ordered keys that has replicas on this node. Absent if there are none. */
  orderedKeys: z.array(orderedKeysReportSchema).max(MAX_HEARTBEAT_TABLES).optional(),
  thread: threadReportSchema.optional(),
  reads: readReportSchema.optional(),
  /** The number of log entries saved as lost writes since the node started, and when that last happened (ms since 1970). */
  lostWrites: z.object({ entries: countSchema, atMs: countSchema.max(LAST_DATE_MS) }).optional(),
});
export type NodeLoad = z.infer<typeof nodeLoadSchema>;

/** The memory use that people are shown: the figure that counts against the node's limit, if it has one. */
export function usedMemoryOf({ memory, memoryBytes }: NodeLoad): number {
  return memory?.usedBytes ?? memoryBytes;
}

const peerReportSchema = z.object({
  node: nodeIdSchema,
  isReachable: z.boolean(),
  /** How long there has been no link to the peer. */
  silentMs: countSchema,
  /** The time since the peer last answered a heartbeat. Absent if it never did. */
  heardAgoMs: countSchema.optional(),
  /** How long that answer took. Absent if it came within a heartbeat interval. */
  delayMs: countSchema.optional(),
  /** Whether the peer has been silent for the failure detection time. */
  isMissed: z.boolean().optional(),
  /** The share of packets to the peer that are lost. Present only while the link is known to be lossy. */
  lossPercent: countSchema.max(100).optional(),
});
export type PeerReport = z.infer<typeof peerReportSchema>;

const secretIdsSchema = z.array(z.string().regex(/^[0-9a-f]{16}$/)).max(2);

/** `[replica id, the term that it was given, the highest term that it has seen on any replica]`. */
const usedTermSchema = z.tuple([replicaIdSchema, countSchema, countSchema]);
export type UsedTerm = z.infer<typeof usedTermSchema>;

/** `[replica id, the nodes whose replicas it must hear before it leads]`. */
const restoreWaitSchema = z.tuple([replicaIdSchema, z.array(nodeIdSchema).max(MAX_NODES)]);
export type RestoreWait = z.infer<typeof restoreWaitSchema>;

/**
 * A stop record, as a node reports it. `node` and `startId` identify the peer's process that stopped cleanly.
 * `replicas` lists the reporting node's replicas whose logs end at the same entry as that peer's logs.
 */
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
  /** Numbers the heartbeats since the node started, so that the manager can ignore one that arrives out of order. */
  sequence: countSchema.optional(),
  /** The machine that the node runs on, as in its registration. */
  machine: machineSchema.optional(),
  /** Whether the node serves clients. That needs recovered data and a topology. */
  isReady: z.boolean(),
  /** Whether `positions` lists all replicas, rather than only those that changed. */
  isFull: z.boolean(),
  positions: z.array(replicaPositionSchema).max(MAX_POSITIONS),
  load: nodeLoadSchema,
  peers: z.array(peerReportSchema).max(MAX_NODES),
  /** The ids of the cluster secrets that the node accepts, the one in use first (node/base/auth/cluster-secret.ts). */
  secretIds: secretIdsSchema.optional(),
  /** The original names of tables whose data the node holds, but whose ids now belong to other tables (see displaced-tables.ts). */
  displacedTables: z.array(tableNameSchema).max(MAX_TABLES).optional(),
  /** The epoch of the topology that is stored on the node's disk. */
  keptEpoch: countSchema.optional(),
  /**
   * `[node, ms]` for each node that is retired or has its lease revoked in the topology of `keptEpoch`.
   * `ms` is the time until the sender's last lease vote for that node expires.
   */
  promises: z
    .array(z.tuple([nodeIdSchema, countSchema]))
    .max(MAX_NODES)
    .optional(),
  /** Replicas that may have lost acknowledged entries when the machine went down, and have not caught up since. */
  suspectReplicas: z.array(replicaIdSchema).max(MAX_POSITIONS).optional(),
  /** The stop records that the node holds for its peers. */
  stopRecords: z.array(stopRecordReportSchema).max(MAX_NODES).optional(),
  /**
   * The followers that have lost the link to their leader, but are intact and so may replace it.
   * An intact follower still has every entry that it acknowledged for `minInSyncReplicas`.
   */
  intactReplicas: z.array(replicaIdSchema).max(MAX_POSITIONS).optional(),
  /**
   * `[replica id, the index up to which its log is synced]` of the replicas whose sync a move or a change of mode waits for
   * (node/replication/replicas/awaited-syncs.ts). Absent if there are none, and from a node of 0.8.0.
   */
  unsyncedReplicas: z
    .array(z.tuple([replicaIdSchema, countSchema]))
    .max(MAX_POSITIONS)
    .optional(),
  /** The replicas that have a replay backlog. Absent if there are none. */
  backlogs: z.array(replayBacklogSchema).max(MAX_POSITIONS).optional(),
  /** Replicas that cannot lead, because the term that a manager gave them is already in use. */
  usedTerms: z.array(usedTermSchema).max(MAX_POSITIONS).optional(),
  /** As in the registration, which a later manager has not seen. */
  isRestored: z.boolean().optional(),
  /** Replicas that cannot lead, because a volume was restored and other replicas may have the later writes. */
  restoreWaits: z.array(restoreWaitSchema).max(MAX_POSITIONS).optional(),
  /** The load of each slot that the node leads, except empty idle slots. Sent with every full report, and every few seconds. */
  slotLoads: z.array(slotLoadSchema).max(MAX_POSITIONS).optional(),
  /** The slot copies that the node is receiving, or has failed to receive. */
  copies: z.array(copyReportSchema).max(MAX_POSITIONS).optional(),
  /** The node's reports on its warming orders. Absent if its option turns warming off. */
  warmings: z.array(warmingReportSchema).max(MAX_POSITIONS).optional(),
});
export type HeartbeatRequest = z.infer<typeof heartbeatRequestSchema>;

export const heartbeatReplySchema = z.object({
  epoch: countSchema,
  state: nodeStateSchema,
  /** The manager does not know this `startId`, so the node must register again. */
  mustRegister: z.boolean(),
  /** Asks the node to list all its replicas' positions in the next heartbeat, and not only the changed ones. */
  wantsFull: z.boolean(),
  /** Asks the node to poll the manager for questions, for example because a console is showing live figures (insight-relay.ts). */
  isWatched: z.boolean().optional(),
  /** The peers that the node cannot reach because they are down, starting or stopping. Absent if there are none. */
  downPeers: z.array(nodeIdSchema).optional(),
  /** Sent only to a node whose disk has at least SLOW_LATENCY_MS. */
  peerDisks: peerDisksSchema.optional(),
  /** All warming orders for this node. Absent if there are none. */
  warmings: z.array(warmingOrderSchema).optional(),
  machineZone: machineZoneSchema,
  ...managerListSchema,
});
export type HeartbeatReply = z.infer<typeof heartbeatReplySchema>;

/**
 * The request with which a node sends its own topology to the manager. The node does so if its topology has changes that the
 * managers have lost, because their metadata were restored from an older copy.
 */
export const reportTopologyRequestSchema = z.object({ topology: topologyDocumentSchema });
export type ReportTopologyRequest = z.infer<typeof reportTopologyRequestSchema>;

/** The reply to a node that has sent its topology. From `epoch` on, the cluster's topology includes the changes recovered from it. */
export const reportTopologyReplySchema = z.object({ epoch: countSchema });

/** The longest wait of a long poll. */
export const MAX_POLL_MS = 30_000;

export const topologyReplySchema = z.union([
  z.object({ kind: z.literal("whole"), topology: topologyDocumentSchema }),
  z.object({ kind: z.literal("delta"), delta: topologyDeltaSchema }),
  z.object({ kind: z.literal("same"), epoch: countSchema }),
]);
export type TopologyReply = z.infer<typeof topologyReplySchema>;

/** Identifies who declares a desired state. `owner` is the UID of a Kubernetes object, or any stable text. */
const intentSchema = {
  owner: z.string().min(1).max(128),
  generation: countSchema,
  /** Set to the cluster id to take over from another owner. The id confirms that the caller means this cluster. */
  adopt: clusterIdSchema.optional(),
};

export const clusterSpecSchema = z.object({
  /** How many nodes are expected: new tables wait for them. */
  nodes: z.int().min(1).max(256),
  adminPasswordHashes: passwordHashesSchema,
  /** Options that nodes apply without a restart. Absent if there are none. */
  nodeConfig: nodeConfigSchema.optional(),
  /**
   * An upper limit for the feature level. Without it, the level rises once every process supports a higher one.
   * Only stored metadata may have a value below MIN_FEATURE_LEVEL.
   */
  featureLevel: z.int().min(1).optional(),
  /** The failover settings. By default, failover is `Automatic`, with a detection time of two seconds. */
  failover: z
    .object({
      mode: z.enum(["Automatic", "Manual"]),
      detectionSeconds: z.int().min(1).max(300),
      ...replacementSettingsSchema.shape,
    })
    .optional(),
  /** The settings for rebalancing and moving replicas. The default is DEFAULT_PLACEMENT. */
  placement: clusterPlacementSchema.optional(),
  /** The zone of each machine, if known. */
  machineZones: machineZonesSchema.optional(),
  /** The port and addresses for external clients. If absent, all clients get the same addresses. */
  external: externalAccessSchema.optional(),
  /** The backup settings. If absent, no table is archived. */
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
  /** The number of slots. In a Hash table it is a power of two. In a Range table it is the number of `splitKeys` plus one. */
  slots: anySlotCountSchema,
  /**
   * The number of replicas of each slot, or null for the default. A consistent table defaults to 3.
   * An asynchronous table defaults to min(2, node count), raised to `minInSyncReplicas` + 1 if that is higher.
   */
  replicas: replicaCountSchema.nullable(),
  consistency: consistencySchema,
  clientRouting: clientRoutingSchema,
  /** The hashes of the accepted passwords. If a PUT sends none, the table keeps those that it has, unless `access` is Open. */
  passwordHashes: passwordHashesSchema,
  /** Declares that the table has no password, and removes the one that it had. It excludes `passwordHashes`. */
  access: z.literal("Open").optional(),
  /** Whether replies wait for the leader's sync and the in-sync followers. They do unless this says otherwise. */
  replication: z.enum(["Synchronous", "Asynchronous"]).optional(),
  /** How many followers must have a write before it is acknowledged. The default is 0. */
  minInSyncReplicas: minInSyncSchema.optional(),
  /** `leaders` defaults to Spread, or to the source's value during `restore`. `placement` defaults to all nodes. */
  leaders: z.enum(["Spread", "Together"]).optional(),
  placement: tablePlacementSchema.optional(),
  /** Creates the table as the target of a restore, so that it refuses clients until the restore ends. */
  restore: z.literal(true).optional(),
  /** The Redis version that the table reports, 7.0 by default. */
  redisVersion: z.literal("7.4").optional(),
  /** The declared users. Changing them does not affect users that ACL SETUSER created. */
  users: specUsersSchema.optional(),
  /** The table's limits. */
  quota: tableQuotaSchema.optional(),
  /** The table's priority when tables compete for a node's thread. The default is Normal. */
  priority: storedPrioritySchema.optional(),
  /** Makes the table refuse writes from clients. */
  readOnly: z.literal(true).optional(),
  /** The modules that MODULE LIST, HELLO and INFO name. */
  modules: tableModulesSchema.optional(),
  /** The table follows another table's archive. It is set only at creation. */
  replicaOf: standbySpecSchema.optional(),
  /** Makes every replica keep an ordered index of its keys. A table with `splitKeys` always has this set. */
  orderedKeys: z.literal(true).optional(),
  /** The keys at which a Range table's ranges begin. They never change. Absent in a Hash table. */
  splitKeys: splitKeysSchema.optional(),
  /** Makes the table overwrite strings without reading them. It is set only at creation. */
  keyCount: z.literal("Approximate").optional(),
});
export type TableSpec = z.infer<typeof tableSpecSchema>;

/** A table's spec as a PUT request may send it. The managers store it as a TableSpec. */
const requestedSpecSchema = tableSpecSchema
  .extend({
    /**
     * The number of slots. The manager ignores it if the spec has `splitKeys` or `replicaOf`.
     * With `replicaOf`, the manager also ignores `splitKeys`, `distribution` and `leaders`.
     */
    slots: z.int(),
    orderedKeys: z.boolean().optional(),
    /** How keys are divided among the slots. The default is Range if the spec has `splitKeys`, and otherwise Hash. */
    distribution: z.enum(["Hash", "Range"]).optional(),
  })
  .refine((spec) => spec.replicaOf || spec.splitKeys || spec.distribution === "Range" || isSlotCount(spec.slots), {
    message: HASH_SLOTS_FAULT,
    path: ["slots"],
  });

export const putTableRequestSchema = z.object({
  ...intentSchema,
  spec: requestedSpecSchema,
  /**
   * A quota that awaits a user's confirmation. The manager neither applies nor stores it, but shows it for a minute or until the
   * table's next PUT.
   */
  heldQuota: heldQuotaSchema.optional(),
  /** What `spec.restore` restores from. It cannot change once the restore has finished. */
  restoreSource: restoreSourceSchema.optional(),
});
export type PutTableRequest = z.infer<typeof putTableRequestSchema>;
export type RequestedSpec = PutTableRequest["spec"];
/** A request whose spec is in the stored form, so that it can be compared with what the managers have. */
export type TableDeclaration = Omit<PutTableRequest, "spec"> & { readonly spec: TableSpec };

export const deleteTableRequestSchema = z.object(intentSchema);
export type DeleteTableRequest = z.infer<typeof deleteTableRequestSchema>;

/**
 * `isSettling` is true while a newly elected manager is still waiting for the nodes' reports. The reply's data on liveness,
 * leaders and in-sync replicas are unreliable then. Absent means false.
 */
const settlingSchema = { isSettling: z.boolean().optional() };

const slotCountsSchema = z.object({
  total: countSchema,
  withLeader: countSchema,
  /** Slots with fewer replicas than wanted, or with one that is not in sync. */
  underReplicated: countSchema,
  /** Slots whose data were only on nodes that are gone: no replica is left, or only empty ones. */
  lost: countSchema,
  /** Slots that have a leader, but fewer in-sync followers than `minInSyncReplicas`. Absent if there are none. */
  refusingWrites: countSchema.optional(),
  /** Slots of synchronous tables that want several replicas, but whose leader is their only set member. Absent if there are none. */
  onOneCopy: countSchema.optional(),
  /** The number of slots of consistent tables that lack a majority of live voters. Absent if there are none. */
  withoutMajority: countSchema.optional(),
  /** The number of slots with a move in progress. Absent if there are none. */
  migrating: countSchema.optional(),
});
export type SlotCounts = z.infer<typeof slotCountsSchema>;

const tableModeSchema = z.enum(["Asynchronous", "Synchronous", "Consistent"]);
export type TableMode = z.infer<typeof tableModeSchema>;

export const tableReplySchema = z.object({
  id: tableIdSchema,
  name: tableNameSchema,
  owner: z.string(),
  generation: countSchema,
  spec: tableSpecSchema,
  /** The names of the members that have not yet applied the table's current passwords and declared users. */
  behind: z.array(nodeNameSchema).max(MAX_NODES).optional(),
  /** The current target number of replicas per slot. */
  replicas: countSchema,
  slots: slotCountsSchema,
  keys: countSchema,
  bytes: countSchema,
  /**
   * Set while the leaders of some slots do not report. `keys` and `bytes` are then the sums of the other slots,
   * or this manager's last figures if those were higher.
   */
  isCountPartial: z.literal(true).optional(),
  /** Every slot has a leader that has reported recently, and every follower is in sync. */
  isReady: z.boolean(),
  /** Whether all slots already share the same nodes and leader. Present only if `spec.leaders` is Together. */
  isTogether: z.boolean().optional(),
  /**
   * The mode whose promise the table keeps now. Unless it is consistent, a table is asynchronous during a restore, and as a standby.
   * Only the managers of a cluster that is too old omit it.
   */
  mode: tableModeSchema.optional(),
  /** The mode that the table is changing to. Present only while it differs from `mode`, and `isReady` is false then. */
  nextMode: tableModeSchema.optional(),
  /** The consistency that is in effect. Present only while it differs from `spec.consistency`. */
  presentConsistency: consistencySchema.optional(),
  /**
   * The number of replicas on nodes that `spec.placement` does not allow.
   * Present once a table with a `placement` has been placed.
   */
  misplaced: countSchema.optional(),
  /** Absent if no restore has begun. `isReady` is about the slots, and can be true during a restore. */
  restore: restoreStatusSchema.optional(),
  /** What the table is restored from: the last `restoreSource` that a PUT has sent. */
  restoreSource: restoreSourceSchema.optional(),
  /**
   * The state of the table's quota, if `spec` has one. It has no effect on `isReady`.
   * The size that is compared with `maxBytes` is this reply's `bytes`.
   */
  quota: quotaStatusSchema.optional(),
  /** The table's highest share of a node's command thread. Absent if unknown. */
  thread: threadShareSchema.optional(),
  /** A quota that is not applied yet because a user must confirm it, as sent in the last PUT. It has no effect on `isReady`. */
  heldQuota: heldQuotaSchema.optional(),
  /** The progress of building the ordered index. Present if `spec` has `orderedKeys`. It has no effect on `isReady`. */
  orderedKeys: orderedKeysStatusSchema.optional(),
  /**
   * Whether the nodes enforce `spec.readOnly` yet. It has no effect on `isReady`.
   * Present while `spec.readOnly` is set, and after its removal until the nodes have learned of that.
   */
  readOnly: readOnlyStatusSchema.optional(),
  /** Present for a standby, and kept after its promotion. It has no effect on `isReady`. A `Waiting` standby has no slots. */
  standby: standbyStatusSchema.optional(),
  /** The ranges that are far larger or hotter than the others; absent: none. It has no effect on `isReady`. */
  unevenRanges: z.array(unevenRangeSchema).optional(),
  /** The names of the users that ACL SETUSER created; absent: none. The declared ones are in `spec`. */
  dynamicUsers: z.array(userNameSchema).max(MAX_USERS_OF_TABLE).optional(),
  /** What is wrong with the table or its nodes, the most harmful first. */
  findings: z.array(findingSchema).default([]),
  ...settlingSchema,
});
export type TableReply = z.infer<typeof tableReplySchema>;

/** What a node holds of one table. */
const tableHoldingSchema = z.object({
  table: tableNameSchema,
  leads: countSchema,
  replicas: countSchema,
  /** The number of the table's slots that have no replica on any other member. */
  only: countSchema,
});
export type TableHolding = z.infer<typeof tableHoldingSchema>;

/** How long the slots that a node led were unavailable during its restart. `endedMs` is in ms since 1970. */
const leadPauseSchema = z.object({ slots: countSchema, durationMs: countSchema, endedMs: countSchema });
export type LeadPause = z.infer<typeof leadPauseSchema>;

export const nodeReplySchema = z.object({
  ...topologyNodeSchema.shape,
  /** The machine that the node last reported, and that machine's zone. Each is absent if unknown. */
  machine: machineSchema.optional(),
  machineZone: z.string().optional(),
  programVersion: z.string(),
  /** Whether the manager has heard from the node within the last few heartbeat intervals. */
  isAlive: z.boolean(),
  isReady: z.boolean(),
  /**
   * The node's state: `up`, `starting`, `busy`, `down` or `unknown`.
   * Unlike `isAlive`, this also considers what the node's peers report.
   * Present only in the list of nodes, and only for members.
   */
  liveness: z.string().max(32).optional(),
  silentMs: countSchema.nullable(),
  knownEpoch: countSchema,
  leads: countSchema,
  replicas: countSchema,
  load: nodeLoadSchema.nullable(),
  /**
   * An estimate of when the node's disk will be full. Absent if the disk is not filling,
   * or if this manager has not watched it for long enough.
   */
  diskForecast: diskForecastSchema.optional(),
  /**
   * The node's storage engine. Absent until the node has reported to this manager,
   * and while its empty database has no engine yet.
   */
  engine: z.string().max(32).optional(),
  /** The ids of the cluster secrets that the node accepts, the one in use first. Absent if it did not report them. */
  secretIds: secretIdsSchema.optional(),
  /** The peers that the node reports as unreachable. */
  unreachablePeers: z.array(nodeIdSchema),
  /** Present while the node's heartbeat is overdue and its liveness probe reports a blocked main thread. */
  busy: nodeBusySchema.optional(),
  /** The node's leaders are evicted: it hands over its slots, and is handed none until it restarts. */
  isRelieved: z.boolean().optional(),
  /** The node's lease is revoked, because followers are about to take over its slots. */
  isBarred: z.boolean().optional(),
  /** The owner that requested the node's drain, or null. */
  drainedBy: z.string().nullable().default(null),
  /** The node's disk may be discarded: the manager is replacing the node, and other nodes have all its data. */
  isDiskDispensable: z.literal(true).optional(),
  /** The node has not returned since the cluster was adopted, and an empty node was refused its name. */
  isVolumeMissing: z.literal(true).optional(),
  /** The unavailability caused by the node's last restart. It is null if the node led no slots, or if this manager saw no restart. */
  lastPause: leadPauseSchema.nullable().default(null),
  /**
   * When one of the node's replicas last got in sync, in ms since 1970.
   * Only each replica's first catch-up after the node's start counts.
   */
  lastSyncMs: countSchema.optional(),
  /** The node's replicas by table, for its 100 largest tables, largest first. Present only in a reply about a single node. */
  tables: z.array(tableHoldingSchema).optional(),
  ...settlingSchema,
});
export type NodeReply = z.infer<typeof nodeReplySchema>;

/** `kind` is `Failover` or `LostWrites`, and later versions may add others. `text` is one line and begins with the time. */
const incidentSchema = z.object({ kind: z.string(), atMs: countSchema, text: z.string() });
export type Incident = z.infer<typeof incidentSchema>;

export const statusReplySchema = z.object({
  clusterId: clusterIdSchema,
  epoch: countSchema,
  featureLevel: countSchema,
  /** The highest feature level that the leading manager supports. */
  maxFeatureLevel: countSchema.optional(),
  leader: z.object({ id: startIdSchema, url: urlSchema }),
  /** The ids of the cluster's secrets that the leader accepts, the one in use first. */
  secretIds: secretIdsSchema.optional(),
  managers: managersSchema,
  nodes: z.object({ desired: countSchema, registered: countSchema, alive: countSchema, ready: countSchema }),
  tables: z.object({ total: countSchema, ready: countSchema }),
  slots: slotCountsSchema,
  /**
   * The members that have not yet applied the current options (`config`),
   * or the current admin and table passwords (`credentials`).
   */
  behind: z
    .object({ config: z.array(nodeNameSchema).max(MAX_NODES), credentials: z.array(nodeNameSchema).max(MAX_NODES) })
    .optional(),
  /** A summary of the replica moves. Absent while `isSettling` is true. */
  moves: moveSummarySchema.optional(),
  /** The nodes under load. Present only if the reply has `moves` and no replica is moving. */
  pressure: z.array(nodePressureSchema).optional(),
  /** How nodes and replicas are spread over machines and zones. Absent while no node reports its machine. */
  spread: replicaSpreadSchema.optional(),
  /** Absent unless the desired state has `backup`. It has no effect on `isReady`. */
  backup: backupStatusSchema.optional(),
  /** The most recent incidents of the last hour. */
  incidents: z.array(incidentSchema).optional(),
  /** Why the metadata store refuses writes. Absent while it is writable. */
  storeFault: z.string().optional(),
  /** All expected nodes are ready and have applied the desired state, every table is ready, and there is no write fault. */
  isReady: z.boolean(),
  /** What is wrong, the most harmful first. */
  findings: z.array(findingSchema).default([]),
  ...settlingSchema,
});
export type StatusReply = z.infer<typeof statusReplySchema>;

export const restartSafetyReplySchema = z.object({
  isSafe: z.boolean(),
  /** The slots that could not take writes while the node restarts, each with the reason. At most 100 are listed. */
  blockers: z.array(z.object({ table: tableNameSchema, slot: countSchema, reason: z.string() })),
  blockerCount: countSchema,
  /**
   * The number of slots that the node leads and whose successors all need over 5 s to replay their logs, and the longest such
   * pause. It has no effect on `isSafe`. Absent if there are none.
   */
  slowSuccessors: z.object({ slots: countSchema, replayMs: countSchema }).optional(),
});
export type RestartSafetyReply = z.infer<typeof restartSafetyReplySchema>;
