/**
 * Everything that the manager decides on, as one immutable value: what the metadata store holds, decoded.
 * Whoever makes a new state keeps the objects that did not change: what is written, and what nodes are sent, is found
 * by identity. `nodes`, `tables` and `assignments` hold the very objects of the topology.
 */

import type { RestoreProgress, StoredBackup } from "../../../node/meta/api/backup-api.ts";
import type { ClusterSpec, TableSpec } from "../../../node/meta/api/manager-api.ts";
import { type ClusterPlacement, DEFAULT_PLACEMENT } from "../../../node/meta/api/moves-api.ts";
import type { StoredStandby } from "../../../node/meta/api/standby-api.ts";
import type { ClusterId, NodeId, ReplicaId, TableId } from "../../../node/meta/ids.ts";
import type { LeaseRules } from "../../../node/meta/lease-rules.ts";
import { FAILOVER_LEVEL } from "../../../node/meta/protocol-version.ts";
import { FIT, type Unfitness } from "../../../node/meta/reports/fitness.ts";
import type { RestoreSource } from "../../../node/meta/tables/restore-source.ts";
import { EXTERNAL_ACCESS_LEVEL, type ExternalAccess } from "../../../node/meta/topology/external-access.ts";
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
  /** The id of the process start that was given its terms. */
  readonly startId: string;
  readonly programVersion: string;
  readonly maxFeatureLevel: number;
  /** The machine that it runs on. Stored from feature level 3 on (machine-book.ts). */
  readonly machine?: string | undefined;
  /** Who asked for the draining; undefined where nobody did. */
  readonly drainedBy?: string | undefined;
  /** A person cancelled or took over its replacement. None starts until it has served again. */
  readonly isReplacementDeclined?: true | undefined;
  /** It hands over what it leads, and is handed nothing, until its next start. */
  readonly isRelieved?: true | undefined;
}

/** Who wants something, and in which generation of its desired state. */
export interface Intent {
  readonly owner: string;
  readonly generation: number;
}

export interface TableRecord extends Intent {
  readonly table: TopologyTable;
  readonly spec: TableSpec;
  /** When the table was asked for, ms since 1970. */
  readonly createdMs: number;
  /** The first epoch whose topology has its present passwords and declared users. */
  readonly credentialsEpoch?: number | undefined;
  /** The first epoch whose topology has `orderedKeys` since it was last switched on. Absent: from the start, or never. */
  readonly orderedKeysEpoch?: number | undefined;
  /** Present once `readOnly` is in force: the epoch that every node with a replica had stored, and when. */
  readonly readOnlyConfirmed?: { readonly epoch: number; readonly atMs: number } | undefined;
  /** The epoch of the last ACL SETUSER or DELUSER. */
  readonly usersEpoch?: number | undefined;
  /** `[request id, deleted users]` of the latest of these, oldest first (table-users.ts). */
  readonly userChanges?: [string, number][] | undefined;
  readonly restore?: RestoreRecord | undefined;
  /** What `spec.restore` asked for. It stays when that is removed. */
  readonly restoreSource?: RestoreSource | undefined;
  readonly standby?: StoredStandby | undefined;
}

/** What is stored of a table's restores (operator/manager/backup/core/marks.ts). */
interface RestoreRecord {
  /** A restore has ended, so `spec.restore` closes the table no more. */
  readonly isFinished?: true | undefined;
  /** Absent if that was only inferred from the nodes' topology. */
  readonly finishedMs?: number | undefined;
  /** The report of a failure, or of the end. */
  readonly progress?: RestoreProgress | undefined;
  readonly reportedMs?: number | undefined;
}

export interface Settings {
  readonly featureLevel: number;
  /** Absent until somebody states what the cluster should be. */
  readonly desired: (Intent & { readonly spec: ClusterSpec }) | undefined;
  /** The first epochs whose topologies have the present options of nodes, and the present admin passwords. */
  readonly configEpoch?: number | undefined;
  readonly credentialsEpoch?: number | undefined;
  /** From feature level 2 on. */
  readonly leases?: LeaseRules | undefined;
  readonly moves?: MoveSettings | undefined;
  /** The leaders that were placed by load, the oldest first. From feature level 4 on, and absent instead of empty. */
  readonly loadMarks?: LoadMark[] | undefined;
  /** The store was empty, and the nodes' topology is not stored yet (rebuild.ts). */
  readonly isRebuilding?: true | undefined;
}

/** Names what is declared: the cluster's spec, a table's spec, or whether a node is drained. */
export type DeclarationId = "cluster" | TableId | NodeId;

interface MoveSettings {
  /** A person's last word, until the cluster is balanced. */
  readonly wish?: "rebalance" | "cancel" | undefined;
  /** The most moves that were open at once since the cluster was last at rest. */
  readonly total?: number | undefined;
  /** See stale-declarations.ts. Absent instead of empty. */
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
  /** A table without one is not placed yet. */
  readonly assignments: ReadonlyMap<TableId, readonly SlotAssignment[]>;
  /** Epochs and table ids that these metadata never gave. */
  readonly gaps: Gaps;
  /** Requests for named backups, by id. Absent: none. */
  readonly backups?: ReadonlyMap<string, StoredBackup>;
}

/** What the manager hears from nodes, held in memory only. */
export interface Observations {
  /** Heard of within the last few heartbeats. */
  isAlive(node: NodeId): boolean;
  /** The last position that a replica's node sent; undefined where none came since this manager leads. */
  positionOf(replica: ReplicaId): ObservedPosition | undefined;
  /** Whether its node lists it in `suspectReplicas`. Absent: none is listed. */
  isSuspect?(replica: Replica): boolean;
  /** By the node's last heartbeat. Absent: all nodes are fit. */
  unfitnessOf?(node: NodeId): Unfitness;
}

/** How bad the node would be as a leader. */
export function unfitnessOf(node: NodeId | undefined, observed: Observations): Unfitness {
  return (node && observed.unfitnessOf?.(node)) || FIT;
}

export interface ObservedPosition {
  readonly term: number;
  readonly index: number;
  /** One of the REPLICA_ constants of node/meta/api/manager-api.ts. */
  readonly state: number;
  /** REPLICA_ELECTED or REPLICA_SETTLED, at the serving leader of a consistent table's slot. */
  readonly elected?: number;
}

/** The state of a cluster that has just been made. */
export function emptyState(clusterId: ClusterId): ClusterState {
  return {
    clusterId,
    epoch: 0,
    counters: { nextTableId: 1, nextReplicaId: 1 },
    settings: { featureLevel: 1, desired: undefined },
    nodes: new Map(),
    tables: new Map(),
    assignments: new Map(),
    gaps: NO_GAPS,
  };
}

/** What nodes are sent: every member, and retired nodes that a replica still refers to. */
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
  // An id that is neither in the topology nor in a gap would count as deleted.
  const gaps = { ...state.gaps, tables: withMissing(state.gaps.tables, waiting) };
  const external = externalAccessOf(state.settings);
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

/** That of the transaction which a single visible change becomes (store/state-diff.ts). */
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

/** A cancellation ends when somebody declares another placement. */
export function resumeMoves(state: ClusterState): ClusterState {
  return state.settings.moves?.wish === "cancel" ? withMoves(state, { wish: undefined }) : state;
}

export function externalAccessOf({ featureLevel, desired }: Settings): ExternalAccess | undefined {
  return featureLevel < EXTERNAL_ACCESS_LEVEL ? undefined : desired?.spec.external;
}

export function copyLimitsOf(settings: Settings): CopyLimits | undefined {
  const { bandwidthMiBps, maxConcurrentMoves } = placementOf(settings);
  return settings.featureLevel < FAILOVER_LEVEL ? undefined : { bandwidthMiBps, maxConcurrentMoves };
}

/** Nodes that may be given new replicas, by name (`nodes-2` before `nodes-10`), then by id. */
export function usableNodes(state: ClusterState): TopologyNode[] {
  return [...state.nodes.values()]
    .map(({ node }) => node)
    .filter((node) => node.state === "active")
    .toSorted(
      (a, b) =>
        a.name.length - b.name.length || (a.name < b.name ? -1 : a.name > b.name ? 1 : 0) || (a.id < b.id ? -1 : 1),
    );
}

/** The node of an id or, among members, of a name. */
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

/** Whether it is a standby that has no shape yet. It has no slots, and is in no topology. */
export function isAwaitingSource({ standby }: TableRecord): boolean {
  return standby?.isWaiting === true;
}

/** A map with one entry put. */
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
