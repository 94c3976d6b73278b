/**
 * The cluster as a node sees it at one epoch. A topology is immutable, and is replaced as a whole. Pure.
 * docs/formats/metadata.md describes how it is stored and sent.
 */

import type { ClusterId, NodeId, ReplicaId, TableId } from "../ids.ts";
import type { LeaseRules } from "../lease-rules.ts";
import type { StoredKeyCount } from "../tables/key-count.ts";
import type { StandbyState } from "../tables/standby.ts";
import type { TableModule } from "../tables/table-modules.ts";
import type { StoredPriority } from "../tables/table-priority.ts";
import type { TableQuota } from "../tables/table-quota.ts";
import type { TableUser } from "../tables/table-users.ts";
import type { Gaps } from "./gaps.ts";

export type NodeState = "active" | "draining" | "retired";

export interface TopologyNode {
  readonly id: NodeId;
  /** The host name of the pod or process, such as `demo-nodes-0`. It is the name that users see. */
  readonly name: string;
  /** The node's stable host name or IP address. A name is resolved again for each new connection. */
  readonly host: string;
  readonly peerPort: number;
  readonly httpPort: number;
  /** The address that is advertised to clients, as in CLUSTER SLOTS and MOVED. */
  readonly announceHost: string;
  readonly announcePort: number;
  /** The node's zone, or "" if the cluster has no zones. */
  readonly zone: string;
  readonly state: NodeState;
}

export type Consistency = "Asynchronous" | "Consistent";
/**
 * How a node handles a command for a slot that another node leads. `Forward` relays the command, and `Redirect` answers MOVED.
 * `Standalone` relays it too, and also presents the table to clients as a single Redis without cluster support.
 */
export type ClientRouting = "Forward" | "Redirect" | "Standalone";

/**
 * In both stages, a leader replies only after it has synced a write, and its slot's in-sync set has it (in-sync-set.ts).
 * - `joining`: the table was asynchronous, and a slot accepts writes although its set has no members yet.
 * - `on`: a slot accepts writes only once its set has members.
 */
export type Synchrony = "joining" | "on";

export interface TopologyTable {
  readonly id: TableId;
  readonly name: string;
  /**
   * The number of slots, which never changes. In a Hash table it is a power of two up to 16384.
   * In a Range table it is the number of `firstKeys`.
   */
  readonly slots: number;
  /** Wanted number of replicas of each slot. */
  readonly replicas: number;
  /** The desired consistency. `SlotAssignment.consensus` shows the one in effect. */
  readonly consistency: Consistency;
  readonly clientRouting: ClientRouting;
  /**
   * The seed of the hash function by which the table's records and collection elements are ordered. It never changes.
   * Its 16 hex digits are two big-endian 32-bit words, k0 and k1.
   */
  readonly hashSeed: string;
  /** The SHA-256 hash (hex) of each accepted password. There are two during a rotation, and none if the table needs no password. */
  readonly passwordHashes: readonly string[];
  /** The spec has neither a password nor `access: Open`, so nodes in protected mode refuse remote clients. */
  readonly isProtected?: true | undefined;
  /** A write is acknowledged only if at least this many followers have it. The default is 0. */
  readonly minInSyncReplicas?: number | undefined;
  /** Set while the table is synchronous. Absent in an asynchronous or consistent table, a standby, and during a restore. */
  readonly synchrony?: Synchrony | undefined;
  /**
   * With `Together`, the manager puts all slots on the same nodes, and lets one node lead them all.
   * If absent, it spreads them over the nodes.
   */
  readonly leaders?: "Together" | undefined;
  /** An archiver reads the table's log, so every replica retains the log for it. */
  readonly isArchived?: true | undefined;
  /** A restore is filling the table, and other clients are refused. */
  readonly isRestoring?: true | undefined;
  /** The version that the table reports, and whose reply forms it uses. Absent: 7.0. */
  readonly redisVersion?: "7.4" | undefined;
  /** The table's users, sorted by name. Absent if there are none. */
  readonly users?: readonly TableUser[] | undefined;
  readonly quota?: TableQuota | undefined;
  /** The table's priority when tables compete for a node's thread. The default is Normal. */
  readonly priority?: StoredPriority | undefined;
  /** The table refuses writes from clients. */
  readonly readOnly?: true | undefined;
  /** The modules that MODULE LIST, HELLO and INFO name. Absent: none. */
  readonly modules?: readonly TableModule[] | undefined;
  /** Set while the table is a standby, which only a replicator may change. Absent once the table is promoted. */
  readonly standby?: StandbyState | undefined;
  /** The table was a standby. Nodes do not act on this, but store it so that restored or rebuilt metadata learn of the promotion. */
  readonly isPromoted?: true | undefined;
  /** Set if every replica keeps an ordered index of its keys, or is building one. A Range table always has this set. */
  readonly orderedKeys?: true | undefined;
  /** Set if the table overwrites strings without reading them, so that its counts can be too high. It never changes. */
  readonly keyCount?: StoredKeyCount | undefined;
  /**
   * The first key of each slot of a Range table, in base64, indexed by slot number (split-keys.ts). Absent in a Hash table.
   * One of the keys is empty. The array need not be sorted.
   * Applying a delta reuses the same array object if the keys are unchanged.
   */
  readonly firstKeys?: readonly string[] | undefined;
}

export interface Replica {
  readonly id: ReplicaId;
  readonly node: NodeId;
  /** The replica was added to a slot that had data, and the manager has not seen it in sync yet. */
  readonly isLearner?: true;
  /** The replica is a member of its slot's in-sync set. */
  readonly isSetMember?: true;
  /** Set while the replica is joining the in-sync set. The epoch tells this attempt from earlier ones. */
  readonly awaitedEpoch?: number;
}

/** A move in progress, which will remove the replica `from` (slot-moves.ts). */
export interface SlotMove {
  readonly from: ReplicaId;
  /** The replica that replaces `from`. Absent if the move only removes a replica. */
  readonly to?: ReplicaId;
}

/** The limits for copying slots to learners. */
export interface CopyLimits {
  /** The bandwidth limit for slot copies, shared by all nodes of the cluster. */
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
  /** The version of the slot's leadership. It never decreases. */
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
 * Records which epochs and table ids the managers have assigned.
 * After their metadata are restored from an older copy,
 * this shows whether a node's topology has changes that the metadata have lost.
 */
export interface TopologyHistory extends Gaps {
  /** The id that the next new table gets. Every lower id was either assigned, or skipped and recorded in `tables`. */
  readonly nextTable: number;
}

/** The port and the addresses, by node name, for clients outside the cluster's network (external-access.ts). */
export interface TopologyExternal {
  readonly port: number;
  readonly addresses: Readonly<Record<string, { readonly host: string; readonly port: number }>>;
}

export interface Topology {
  readonly clusterId: ClusterId;
  /** The version of the topology. Each change raises it, and it never decreases. */
  readonly epoch: number;
  readonly nodes: ReadonlyMap<NodeId, TopologyNode>;
  readonly tables: ReadonlyMap<TableId, TopologyTable>;
  /** For each table, one assignment per slot, by slot number. */
  readonly assignments: ReadonlyMap<TableId, readonly SlotAssignment[]>;
  /** The SHA-256 hash (hex) of each admin password. Empty if no admin password is set, which is the default for a local cluster. */
  readonly adminPasswordHashes: readonly string[];
  /** The live options for all nodes, by name. An option that is not listed has the value with which the node was started. */
  readonly nodeConfig: Readonly<Record<string, string>>;
  /** The cluster's feature level, at which new log entries are written. */
  readonly featureLevel: number;
  /** The base URLs of the managers. The order does not show which one leads. */
  readonly managers: readonly string[];
  /** The epochs and table ids that the managers have assigned. A topology that 0.1.0 has stored lacks it. */
  readonly history?: TopologyHistory | undefined;
  /** The lease voters and revoked leases. Absent on a standalone node, and in a stored topology of feature level 1. */
  readonly leases?: LeaseRules | undefined;
  /** The limits for copying slots to learners. Absent in the same cases as `leases`. */
  readonly copyLimits?: CopyLimits | undefined;
  /** Absent unless clients outside the cluster's network get addresses of their own. */
  readonly external?: TopologyExternal | undefined;
}
