/**
 * The cluster as a node sees it at one epoch. A topology is immutable, and is replaced as a whole. Pure.
 * docs/formats/metadata.md describes how it is stored and sent.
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
  /** The address that is advertised to clients, as in CLUSTER SLOTS and MOVED. */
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
  /** The desired consistency. `SlotAssignment.consensus` shows the one in effect. */
  readonly consistency: Consistency;
  readonly clientRouting: ClientRouting;
  /** Key of the hash that orders records and elements: 16 hex digits, two big-endian 32-bit words k0, k1. Never changes. */
  readonly hashSeed: string;
  /** SHA-256 (hex) of each accepted password; empty: no password wanted. Two during a rotation. */
  readonly passwordHashes: readonly string[];
  /** The reply to a write waits until this many followers have its entry. The default is 0. */
  readonly minInSyncReplicas?: number | undefined;
  /** All slots are to have the same nodes and one leader. Absent: they are spread. */
  readonly leaders?: "Together" | undefined;
  /** An archiver reads the table's log, so every replica retains the log for it. */
  readonly isArchived?: true | undefined;
  /** A restore is filling the table, and other clients are refused. */
  readonly isRestoring?: true | undefined;
  /** The version that the table reports, and whose reply forms it uses. Absent: 7.0. */
  readonly redisVersion?: "7.4" | undefined;
  /** In the order of their names. Absent: none. */
  readonly users?: readonly TableUser[] | undefined;
  readonly quota?: TableQuota | undefined;
  /** Absent: Normal. */
  readonly priority?: StoredPriority | undefined;
  /** The table refuses writes from clients. */
  readonly readOnly?: true | undefined;
  /** The modules that MODULE LIST, HELLO and INFO name. Absent: none. */
  readonly modules?: readonly TableModule[] | undefined;
  /** Set while the table is a standby, which only a replicator may change. Absent once the table is promoted. */
  readonly standby?: StandbyState | undefined;
  /** The table was a standby. Nodes do not act on this, but store it so that restored or rebuilt metadata learn of the promotion. */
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
  /** The replica was added to a slot that had data, and the manager has not seen it in sync yet. */
  readonly isLearner?: true;
}

/** A move in progress, which will remove the replica `from` (slot-moves.ts). */
export interface SlotMove {
  readonly from: ReplicaId;
  /** The replica that replaces `from`. Absent if the move only removes a replica. */
  readonly to?: ReplicaId;
}

/** The limits for copying slots to learners. */
export interface CopyLimits {
  /** For all nodes together. */
  readonly bandwidthMiBps: number;
  readonly maxConcurrentMoves: number;
}

/**
 * A table's stage in switching to or from elected leaders (docs/decisions/0037-consistent-tables.md).
 * All its slots have the same value.
 * - `joining`: the table was asynchronous, and no elected leader is known yet.
 * - `leaving`: the table is becoming asynchronous again, and its voters make no more election promises.
 */
export type Consensus = "joining" | "on" | "leaving";

/** One slot's replication group. */
export interface SlotAssignment {
  /** Version of the leadership; only grows. */
  readonly term: number;
  /** Index into `replicas`, or -1 while no replica leads. */
  readonly leader: number;
  readonly replicas: readonly Replica[];
  /** The replica to which the leader must hand the slot over. This field is cleared only when the term changes. */
  readonly successor?: ReplicaId;
  /** A user chose this leader, so it leads even if it cannot reach as many replicas as `minInSyncReplicas` requires. */
  readonly acceptsLoss?: true;
  readonly move?: SlotMove;
  /**
   * Set if the replicas elect their leader. All but the learners vote.
   * `term` and `leader` then only record the last known election.
   */
  readonly consensus?: Consensus;
}

/**
 * Records which epochs and table ids the metadata have assigned. It reveals diverged topologies after the metadata are restored
 * from an older copy.
 */
export interface TopologyHistory extends Gaps {
  /** The id for the next table. All lower ids have been assigned, except those in a gap. */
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
  /** The live options for all nodes, by name. An option that is not listed has the value with which the node was started. */
  readonly nodeConfig: Readonly<Record<string, string>>;
  /** The cluster's feature level, at which new log entries are written. */
  readonly featureLevel: number;
  /** The base URLs of the managers. The order does not show which one leads. */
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
