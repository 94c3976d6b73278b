/**
 * The decoded contents of the metadata store as one immutable value, on which the manager bases its decisions.
 * Code that derives a new state must reuse unchanged objects, because the writes to the store and the updates for nodes are found
 * by comparing object identity. `nodes`, `tables` and `assignments` share their objects with the topology.
 */

import type { ArchiveRecord, RestoreProgress, StoredBackup } from "../../../node/meta/api/backup-api.ts";
import type { ClusterSpec, TableSpec } from "../../../node/meta/api/manager-api.ts";
import { type ClusterPlacement, DEFAULT_PLACEMENT } from "../../../node/meta/api/moves-api.ts";
import type { StoredStandby } from "../../../node/meta/api/standby-api.ts";
import type { ClusterId, NodeId, ReplicaId, TableId } from "../../../node/meta/ids.ts";
import type { LeaseRules } from "../../../node/meta/lease-rules.ts";
import { MIN_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import type { DiskSpeed } from "../../../node/meta/reports/disk-speed.ts";
import { FIT, type Unfitness } from "../../../node/meta/reports/fitness.ts";
import type { RestoreSource } from "../../../node/meta/tables/restore-source.ts";
import { type Gaps, NO_GAPS, withMissing } from "../../../node/meta/topology/gaps.ts";
import type {
  CopyLimits,
  Replica,
  SlotAssignment,
  Topology,
  TopologyNode,
  TopologyTable,
} from "../../../node/meta/topology/topology.ts";
import type { LoadMark } from "../leader-load/core/load-marks.ts";

export interface NodeRecord {
  readonly node: TopologyNode;
  /**
   * The id that the node's process chose at its start. It is stored once that process has registered and the terms of its slots
   * have been raised.
   */
  readonly startId: string;
  readonly programVersion: string;
  readonly maxFeatureLevel: number;
  /** The machine that the node runs on. See machine-book.ts. */
  readonly machine?: string | undefined;
  /** The `owner` of the request that drained the node. Absent if no such request named an owner. */
  readonly drainedBy?: string | undefined;
  /**
   * Set if a user has cancelled this node's automatic replacement, or has drained the node manually instead.
   * No automatic replacement starts until the node has served again.
   */
  readonly isReplacementDeclined?: true | undefined;
  /** The node's leaders are evicted: it hands over the slots that it leads, and is handed none until it restarts. */
  readonly isRelieved?: true | undefined;
  /** Set while the node has not reported since the cluster was adopted (adopted-nodes.ts). */
  readonly volume?: "awaited" | "missing" | undefined;
}

/** Who declared a spec (`owner`), and which version of the spec it is (`generation`). */
export interface Intent {
  readonly owner: string;
  readonly generation: number;
}

export interface TableRecord extends Intent {
  readonly table: TopologyTable;
  readonly spec: TableSpec;
  /** When the table was first declared, in ms since 1970. */
  readonly createdMs: number;
  /** The first epoch whose topology has the table's current passwords and declared users. */
  readonly credentialsEpoch?: number | undefined;
  /** The `credentialsEpoch` that the passwords came with, if a spec without a password has changed the users since. */
  readonly passwordEpoch?: number | undefined;
  /** The epoch at which `orderedKeys` was last switched on. Absent if the table was created with it, or never had it. */
  readonly orderedKeysEpoch?: number | undefined;
  /**
   * Set once all nodes with a replica of the table enforce `readOnly`.
   * `epoch` is a topology epoch that they had all stored. `atMs` is the time of the confirmation.
   */
  readonly readOnlyConfirmed?: { readonly epoch: number; readonly atMs: number } | undefined;
  /** The epoch of the last ACL SETUSER or DELUSER. */
  readonly usersEpoch?: number | undefined;
  /**
   * The latest ACL SETUSER and DELUSER requests, oldest first, each as `[request id, number of deleted users]`.
   * They let the manager answer a retried request without applying it twice (table-users.ts).
   */
  readonly userChanges?: [string, number][] | undefined;
  readonly restore?: RestoreRecord | undefined;
  /** The source that `spec.restore` named. It is kept after `spec.restore` is removed. */
  readonly restoreSource?: RestoreSource | undefined;
  readonly standby?: StoredStandby | undefined;
  readonly archive?: ArchiveRecord | undefined;
}

/** The stored state of a table's restores (operator/manager/backup/core/marks.ts). */
interface RestoreRecord {
  /** Set once a restore has finished. Until then, a table with `spec.restore` is closed to clients. */
  readonly isFinished?: true | undefined;
  /** When the restore finished. Absent if its end was only inferred from the nodes' topology. */
  readonly finishedMs?: number | undefined;
  /** The progress report that the restore sent when it failed or finished. */
  readonly progress?: RestoreProgress | undefined;
  readonly reportedMs?: number | undefined;
}

export interface Settings {
  readonly featureLevel: number;
  /** The cluster's desired state. Undefined until it is first declared. */
  readonly desired: (Intent & { readonly spec: ClusterSpec }) | undefined;
  /**
   * `configEpoch` is the first epoch whose topology has the current node options.
   * `credentialsEpoch` is the first epoch whose topology has the current admin passwords.
   */
  readonly configEpoch?: number | undefined;
  readonly credentialsEpoch?: number | undefined;
  /** The rules for node leases. Absent until a new cluster's first planning pass. */
  readonly leases?: LeaseRules | undefined;
  readonly moves?: MoveSettings | undefined;
  /**
   * The records of the hand-overs that balanced the nodes' load, oldest first. An empty list is omitted.
   */
  readonly loadMarks?: LoadMark[] | undefined;
  /** Set while the metadata is being rebuilt: the store was found empty, and the nodes' topology is not stored yet (rebuild.ts). */
  readonly isRebuilding?: true | undefined;
  /** Set from the merge of a node's later topology until a manager has heard enough nodes (recovery/doubt.ts). */
  readonly isMergeInDoubt?: true | undefined;
}

/** Identifies one piece of desired state: the cluster's spec, a table's spec, or whether a node is drained. */
export type DeclarationId = "cluster" | TableId | NodeId;

interface MoveSettings {
  /** The user's latest request about moves. It applies until the cluster is balanced. */
  readonly wish?: "rebalance" | "cancel" | undefined;
  /**
   * The total from which the moves' progress percentage is computed.
   * It is the highest number of unfinished moves seen so far, and is reset when none are left.
   */
  readonly total?: number | undefined;
  /**
   * The parts of the desired state that may be outdated after a metadata restore (stale-declarations.ts).
   * An empty list is omitted.
   */
  readonly stale?: DeclarationId[] | undefined;
}

export interface Counters {
  readonly nextTableId: number;
  readonly nextReplicaId: number;
}

export interface ClusterState {
  readonly clusterId: ClusterId;
  readonly epoch: number;
  readonly counters: Counters;
  readonly settings: Settings;
  readonly nodes: ReadonlyMap<NodeId, NodeRecord>;
  readonly tables: ReadonlyMap<TableId, TableRecord>;
  /** The slot assignments of each table. A table without an entry is not placed yet. */
  readonly assignments: ReadonlyMap<TableId, readonly SlotAssignment[]>;
  /**
   * The epochs and table ids that this metadata skipped and never issued.
   * If a node reports one of them, its topology comes from metadata that has since been lost or rolled back.
   */
  readonly gaps: Gaps;
  /** The requests for named backups, by id. May be absent if there are none. */
  readonly backups?: ReadonlyMap<string, StoredBackup>;
}

/** The state that nodes have reported to the manager, held in memory only. */
export interface Observations {
  /** Whether the manager has heard from the node within the last few heartbeat intervals. */
  isAlive(node: NodeId): boolean;
  /** The replica's last reported log position. Undefined if none has arrived since this manager became the leader. */
  positionOf(replica: ReplicaId): ObservedPosition | undefined;
  /** Whether the replica's node lists it in `suspectReplicas`. Without this method, no replica is suspect. */
  isSuspect?(replica: Replica): boolean;
  /** How unfit the node is to lead, according to its last heartbeat. Without this method, all nodes are fit. */
  unfitnessOf?(node: NodeId): Unfitness;
  /** The node's verdict on its disk. Undefined if the node has been silent for long. */
  diskSpeedOf?(node: NodeId): DiskSpeed | undefined;
  /** The replica's replay backlog. Undefined if it has none, or if its node is down. */
  backlogOf?(replica: Replica): ObservedBacklog | undefined;
}

/** See node/meta/reports/replay-backlog.ts. */
export interface ObservedBacklog {
  readonly entryCount: number;
  readonly ageMs: number;
  readonly replayMs: number;
}

/**
 * Returns the degree to which the node is unfit to lead (a full or slow disk, or a wrong clock).
 * Returns FIT if it has reported no such problem.
 */
export function unfitnessOf(node: NodeId | undefined, observed: Observations): Unfitness {
  return (node && observed.unfitnessOf?.(node)) || FIT;
}

export interface ObservedPosition {
  readonly term: number;
  readonly index: number;
  /** The replication state, such as REPLICA_IN_SYNC or REPLICA_COPYING (node/meta/api/manager-api.ts). */
  readonly state: number;
  /** REPLICA_ELECTED or REPLICA_SETTLED if the replica is the serving leader of a consistent table's slot. */
  readonly elected?: number;
}

/** The state of a cluster that has just been made. Its first spec raises the feature level (level-raiser.ts). */
export function emptyState(clusterId: ClusterId): ClusterState {
  return {
    clusterId,
    epoch: 0,
    counters: { nextTableId: 1, nextReplicaId: 1 },
    settings: { featureLevel: MIN_FEATURE_LEVEL, desired: undefined },
    nodes: new Map(),
    tables: new Map(),
    assignments: new Map(),
    gaps: NO_GAPS,
  };
}

/** Builds the topology that is sent to nodes. It lists every member, and the retired nodes that a replica still refers to. */
export function toTopology(state: ClusterState, managers: readonly string[]): Topology {
  const referred = new Set<NodeId>();
  for (const slots of state.assignments.values()) {
    for (const slot of slots) for (const replica of slot.replicas) referred.add(replica.node);
  }
  const nodes = new Map<NodeId, TopologyNode>();
  for (const [id, { node }] of state.nodes) if (node.state !== "retired" || referred.has(id)) nodes.set(id, node);
  const tables = new Map<TableId, TopologyTable>();
  const waiting: TableId[] = [];
  for (const [id, record] of state.tables) {
    if (isAwaitingSource(record)) waiting.push(id);
    else tables.set(id, record.table);
  }
  // The topology leaves out standbys that are still waiting for their source. Nodes would take them for deleted tables.
  // To prevent that, list their ids in `gaps`, which tells the nodes that these ids have not been issued.
  const gaps = { ...state.gaps, tables: withMissing(state.gaps.tables, waiting) };
  const external = state.settings.desired?.spec.external;
  return {
    clusterId: state.clusterId,
    epoch: state.epoch,
    nodes,
    tables,
    assignments: state.assignments,
    adminPasswordHashes: state.settings.desired?.spec.adminPasswordHashes ?? [],
    nodeConfig: state.settings.desired?.spec.nodeConfig ?? {},
    featureLevel: state.settings.featureLevel,
    managers,
    history: { ...gaps, nextTable: state.counters.nextTableId },
    leases: state.settings.leases,
    copyLimits: copyLimitsOf(state.settings),
    ...(external && { external }),
  };
}

/** The epoch that the next topology change will get, if it is written as one transaction (store/state-diff.ts). */
export function comingEpoch({ epoch }: ClusterState): number {
  return epoch + 1;
}

export function placementOf({ desired }: Settings): ClusterPlacement {
  return desired?.spec.placement ?? DEFAULT_PLACEMENT;
}

export function withMoves(state: ClusterState, change: MoveSettings): ClusterState {
  const before = state.settings.moves ?? {};
  const moves = { ...before, ...change };
  return moves.wish === before.wish && moves.total === before.total && moves.stale === before.stale
    ? state
    : { ...state, settings: { ...state.settings, moves } };
}

/** Lets moves start again after a user has cancelled them. Called for a drain, and for a spec change that affects placement. */
export function resumeMoves(state: ClusterState): ClusterState {
  return state.settings.moves?.wish === "cancel" ? withMoves(state, { wish: undefined }) : state;
}

export function copyLimitsOf(settings: Settings): CopyLimits {
  const { bandwidthMiBps, maxConcurrentMoves } = placementOf(settings);
  return { bandwidthMiBps, maxConcurrentMoves };
}

/** The nodes that may be given new replicas, sorted by name (`nodes-2` before `nodes-10`), then by id. */
export function usableNodes(state: ClusterState): TopologyNode[] {
  return [...state.nodes.values()]
    .map(({ node }) => node)
    .filter((node) => node.state === "active")
    .toSorted(
      (a, b) =>
        a.name.length - b.name.length || (a.name < b.name ? -1 : a.name > b.name ? 1 : 0) || (a.id < b.id ? -1 : 1),
    );
}

/** Finds a node by id or by name. Retired nodes are found only by id. */
export function findNode(state: ClusterState, idOrName: string): NodeRecord | undefined {
  const byId = state.nodes.get(idOrName as NodeId);
  if (byId !== undefined) return byId;
  return [...state.nodes.values()].find(({ node }) => node.name === idOrName && node.state !== "retired");
}

export function isRetired(state: ClusterState, node: NodeId): boolean {
  return state.nodes.get(node)?.node.state === "retired";
}

/** The nodes that are not retired. */
export function memberIds(state: ClusterState): NodeId[] {
  return [...state.nodes.keys()].filter((node) => !isRetired(state, node));
}

export function findTable(state: ClusterState, name: string): TableRecord | undefined {
  for (const record of state.tables.values()) if (record.table.name === name) return record;
  return undefined;
}

/**
 * Whether the table is a standby that does not know its source's layout yet.
 * Such a table has no slots, and is left out of the topology.
 */
export function isAwaitingSource({ standby }: TableRecord): boolean {
  return standby?.isWaiting === true;
}

/** Returns a copy of `map` with one entry set. */
export function withEntry<K, V>(map: ReadonlyMap<K, V>, key: K, value: V): ReadonlyMap<K, V> {
  return new Map(map).set(key, value);
}

/** The state without a table and its assignment. */
export function withoutTable(state: ClusterState, id: TableId): ClusterState {
  const tables = new Map(state.tables);
  tables.delete(id);
  const assignments = new Map(state.assignments);
  assignments.delete(id);
  return { ...state, tables, assignments };
}
