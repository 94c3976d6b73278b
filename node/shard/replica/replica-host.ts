/**
 * The interface through which replication creates, finds and drops this node's replicas. slot-host.ts implements it.
 * Invariants: a node has at most one replica of each slot of a table. A dropped replica's log is never used again.
 */

import type { ReplicaId, TableId } from "../../meta/ids.ts";
import type { Leaderships } from "./leaderships.ts";
import type { Lease } from "./lease.ts";
import type { LogHistory } from "./log-history.ts";
import type { ReplicaLog } from "./replica-log.ts";
import type { ReplicaWarming } from "./replica-warming.ts";

/** Identifies a replica by its table, slot and replica id. */
export interface ReplicaPlacement {
  readonly table: TableId;
  readonly slot: number;
  readonly replica: ReplicaId;
}

/** The tables of a topology. */
export type IndexedTables = ReadonlyMap<TableId, { readonly orderedKeys?: true | undefined }>;

/** The node's log as a whole, which all slots share. */
export interface LogSync {
  /** Makes sure that the current turn ends, although no client may be waiting for it. */
  requestEnd(): void;
  /** Resolves when the turns that have ended are on disk. */
  sync(): Promise<void>;
  /** Like `sync`, on this thread, for a sync that is overdue. */
  syncLate(): void;
}

export interface ReplicaHost {
  readonly logSync: LogSync;
  readonly lease: Lease;
  readonly leaderships: Leaderships;
  readonly history: LogHistory;
  readonly warming: ReplicaWarming;
  find(table: TableId, slot: number): ReplicaLog | undefined;
  /** Opens the replicas whose table was unknown at startup and is known now. Call it before assigning roles. */
  openKnown(): void;
  /**
   * Adds or removes each replica's ordered index, to match its table's `orderedKeys`.
   * The setting also applies to future replicas.
   */
  switchIndexes(tables: IndexedTables): void;
  /** Drops the unopened replicas of unknown tables for which `isDeleted` is true. Resolves to their count. */
  dropUnknown(isDeleted: (table: TableId) => boolean): Promise<number>;
  /** Every replica of this node, also those whose role is not known yet. */
  all(): Iterable<ReplicaLog>;
  /**
   * Creates empty replicas, which start as followers. The node must not hold these slots yet.
   * Resolves when the replicas are durable.
   */
  create(placements: readonly ReplicaPlacement[]): Promise<void>;
  /** Drops replicas. They stop serving at once, and their data is deleted in the background. */
  drop(placements: readonly ReplicaPlacement[]): Promise<void>;
}
