/**
 * The cluster as a node sees it at one epoch: an immutable value, replaced as a whole.
 * Selection over it is pure and lives here; I/O only feeds it. Persisted and sent as docs/formats/metadata.md says.
 */

import type { ClusterId, NodeId, ReplicaId, TableId } from "../ids.ts";
import type { LeaseRules } from "../lease-rules.ts";
import type { StandbyState } from "../tables/standby.ts";
import type { TableModule } from "../tables/table-modules.ts";
import type { StoredPriority } from "../tables/table-priority.ts";
import type { TableQuota } from "../tables/table-quota.ts";
import type { TableUser } from "../tables/table-users.ts";
import type { Gaps } from "./gaps.ts";

export type NodeState = "active" | "draining" | "retired";

export interface TopologyNode {
  readonly id: NodeId;
  /** Host name of the pod or process, for people: `demo-nodes-0`. */
  readonly name: string;
  /** Stable name or address, resolved at each dial. */
  readonly host: string;
  readonly peerPort: number;
  readonly httpPort: number;
  /** What clients are given (CLUSTER SLOTS, MOVED). */
  readonly announceHost: string;
  readonly announcePort: number;
  /** "" where the cluster has no zones. */
  readonly zone: string;
  readonly state: NodeState;
}

export type Consistency = "Asynchronous" | "Consistent";
/** `Standalone` forwards, and describes the table as one Redis without cluster support. */
export type ClientRouting = "Forward" | "Redirect" | "Standalone";

export interface TopologyTable {
  readonly id: TableId;
  readonly name: string;
  /** A power of two, 1 … 16384, or the number of `firstKeys`; never changes. */
  readonly slots: number;
  /** Wanted number of replicas of each slot. */
  readonly replicas: number;
  /** What is wanted. What holds now is in the slots: `SlotAssignment.consensus`. */
  readonly consistency: Consistency;
  readonly clientRouting: ClientRouting;
  /** Key of the hash that orders records and elements: 16 hex digits, two big-endian 32-bit words k0, k1. Never changes. */
  readonly hashSeed: string;
  /** SHA-256 (hex) of each accepted password; empty: no password wanted. Two during a rotation. */
  readonly passwordHashes: readonly string[];
  /** The reply to a write waits until so many followers have its entry. Absent: 0. */
  readonly minInSyncReplicas?: number | undefined;
  /** All slots are to have the same nodes and one leader. Absent: they are spread. */
  readonly leaders?: "Together" | undefined;
  /** An archiver reads its log, so every replica keeps the log for it. */
  readonly isArchived?: true | undefined;
  /** A restore is filling it, and other clients are refused. */
  readonly isRestoring?: true | undefined;
  /** The version that the table reports, and whose reply forms it uses. Absent: 7.0. */
  readonly redisVersion?: "7.4" | undefined;
  /** In the order of their names. Absent: none. */
  readonly users?: readonly TableUser[] | undefined;
  readonly quota?: TableQuota | undefined;
  /** Absent: Normal. */
  readonly priority?: StoredPriority | undefined;
  /** Its slots refuse the writes of clients. */
  readonly readOnly?: true | undefined;
  /** The modules that MODULE LIST, HELLO and INFO name. Absent: none. */
  readonly modules?: readonly TableModule[] | undefined;
  /** Only a replicator changes its slots. Absent once the table is promoted. */
  readonly standby?: StandbyState | undefined;
  /** It was a standby. Nodes only store this, so that restored or rebuilt metadata learn of the promotion. */
  readonly isPromoted?: true | undefined;
  /** Every replica keeps an ordered index of its keys, or is building one. Always set with `firstKeys`. */
  readonly orderedKeys?: true | undefined;
  /**
   * Present exactly in a table with `distribution: Range`: each slot's first key in base64, by slot number (split-keys.ts).
   * One is the empty key, and they need not ascend. A delta that does not change them keeps the same array.
   */
  readonly firstKeys?: readonly string[] | undefined;
}

export interface Replica {
  readonly id: ReplicaId;
  readonly node: NodeId;
  /** It was added to a slot that had data, and the manager has not seen it in sync yet. */
  readonly isLearner?: true;
}

/** A replica is on its way out (slot-moves.ts). */
export interface SlotMove {
  readonly from: ReplicaId;
  /** The replica that takes its place; absent where the slot is to have one fewer. */
  readonly to?: ReplicaId;
}

/** What the copies to learners may take. */
export interface CopyLimits {
  /** For all nodes together. */
  readonly bandwidthMiBps: number;
  readonly maxConcurrentMoves: number;
}

/**
 * How far a table is in electing its own leaders (docs/decisions/0037-consistent-tables.md). All its slots have the same.
 * - `joining`: it was asynchronous, and no elected leader is known yet.
 * - `leaving`: it is to be asynchronous again, and its voters promise nothing.
 */
export type Consensus = "joining" | "on" | "leaving";

/** One slot's replication group. */
export interface SlotAssignment {
  /** Version of the leadership; only grows. */
  readonly term: number;
  /** Index into `replicas`, or -1 while no replica leads. */
  readonly leader: number;
  readonly replicas: readonly Replica[];
  /** The replica that the leader is to hand the slot over to. The mark goes only with a new term. */
  readonly successor?: ReplicaId;
  /** A person chose the leader, so it leads even if it cannot hear the replicas that `minInSyncReplicas` asks for. */
  readonly acceptsLoss?: true;
  readonly move?: SlotMove;
  /** The replicas that are no learners vote, and `term` and `leader` only record their last known election. */
  readonly consensus?: Consensus;
}

/** What distinguishes a topology's history from others of the same cluster: a copy of the metadata may have been put back. */
export interface TopologyHistory extends Gaps {
  /** The id that the next table gets. Those below it and in no gap were given. */
  readonly nextTable: number;
}

/** The port and the addresses, by node name, for clients outside the cluster's network (external-access.ts). */
export interface TopologyExternal {
  readonly port: number;
  readonly addresses: Readonly<Record<string, { readonly host: string; readonly port: number }>>;
}

export interface Topology {
  readonly clusterId: ClusterId;
  /** Only grows; each change of the topology is one epoch. */
  readonly epoch: number;
  readonly nodes: ReadonlyMap<NodeId, TopologyNode>;
  readonly tables: ReadonlyMap<TableId, TopologyTable>;
  /** For each table, one assignment per slot, by slot number. */
  readonly assignments: ReadonlyMap<TableId, readonly SlotAssignment[]>;
  /** SHA-256 (hex) of the admin passwords; empty: none is set (the local default). */
  readonly adminPasswordHashes: readonly string[];
  /** Live options of all nodes by name; what is not there is as the node was started. */
  readonly nodeConfig: Readonly<Record<string, string>>;
  /** The layout level that new log entries are made at. */
  readonly featureLevel: number;
  /** Base URLs of the managers, the leader in no particular place. */
  readonly managers: readonly string[];
  /** Absent from managers of 0.1.0 and older. */
  readonly history?: TopologyHistory | undefined;
  /** Absent at feature level 1, where leaders need no lease. */
  readonly leases?: LeaseRules | undefined;
  /** Absent at feature level 1, which has no learners. */
  readonly copyLimits?: CopyLimits | undefined;
  /** Absent unless clients outside the cluster's network get addresses of their own. */
  readonly external?: TopologyExternal | undefined;
}
