/** What the replicator needs of the archive, the nodes and the manager (docs/decisions/0071-standby-tables.md). */

import type { Promotion, StandbyReply, StandbyReport, StandbySource } from "../../node/meta/api/standby-api.ts";
import type { SourcePosition } from "../../node/meta/tables/standby.ts";
import type { SnapshotState } from "../../node/shard/replica/replica-log.ts";
import type { StandbySlot } from "../../node/shard/standby/standby-slot.ts";
import type { SnapshotEntry } from "../../node/wire/replication/snapshot.ts";
import type { StoredBase } from "../archive/core/chain.ts";

/** How far the standby may go. */
export type Goal =
  /** Keep following the source, up to the newest archived moment that is at least `delayMs` old and not after `untilMs`. */
  | { readonly kind: "follow"; readonly delayMs: number; readonly untilMs?: number | undefined }
  | ({ readonly kind: "promote" } & Pick<Promotion, "backup" | "timeMs">);

/** The data that brings one slot to its position in a cut. */
export interface SlotStep {
  readonly slot: number;
  /** Present if the slot must be copied: it has no position yet, or the archived log does not continue from its position. */
  readonly copy?: { readonly base: StoredBase; readonly cause: "Fill" | "Gap" | "LostWrites" } | undefined;
  /** The slot's position in the cut. */
  readonly last: SourcePosition;
  /**
   * Yields the log entries to apply, up to and including `last`. May be called more than once.
   * They start after `copy.base` if the slot is copied, and otherwise after the slot's current position.
   */
  entries(signal: AbortSignal): AsyncIterable<Buffer>;
}

/** The plan for the standby's next cut. After it, the standby has applied the same log entries as a restore to `timeMs` would. */
export interface CutPlan {
  readonly kind: "cut";
  /** The cut's time. It is 0 if the plan only loads base copies into a new standby. */
  readonly timeMs: number;
  /** One step for each slot that changes. Empty if only the time advances. */
  readonly steps: readonly SlotStep[];
  /**
   * Whether this cut reaches the goal. If the standby is far behind, it catches up in several cuts,
   * of a bounded size where possible.
   */
  readonly isFinal: boolean;
  /**
   * Explains why the archive's newest writes cannot be applied, if so.
   * Set only on the last cut of a promotion to the latest moment.
   */
  readonly leftOut?: string | undefined;
  /** Frees the plan's memory and files. */
  close(): Promise<void>;
}

export type Plan =
  | CutPlan
  /** The standby has nothing more to apply. For a promotion, this was confirmed by a new request to the store, not by cached data. */
  | ({ readonly kind: "reached" } & Pick<CutPlan, "leftOut">)
  /** The archive has no such moment or backup yet. `message` says what is missing and what to do. */
  | { readonly kind: "waiting"; readonly reason: string; readonly message: string }
  /** The standby has applied writes that are later than the time or the backup of the promotion. */
  | { readonly kind: "passed"; readonly message: string };

/** The standby's current place in the source's log. */
export interface Standing {
  /** Each slot's position in the source's log. Undefined for a slot that has no data. */
  readonly positions: readonly (SourcePosition | undefined)[];
  /** The time of the standby's last cut, or 0. After a failover in the standby, single slots may be before or after that cut. */
  readonly timeMs: number;
}

/** A slot's data at one position of the source. */
export interface SlotCopy {
  readonly state: SnapshotState;
  /** The slot's database entries, sorted by key, in batches of a bounded size. */
  readonly entries: AsyncIterable<readonly SnapshotEntry[]>;
  close(): Promise<void>;
}

/**
 * Read access to the source's archive. Calls throw an OperatingError if the store fails or an object is damaged.
 * The caller retries.
 */
export interface SourceArchive {
  /** Finds the source table, which all later calls then use. `known` is the source that the manager has recorded. */
  find(known: StandbyReply["source"], signal: AbortSignal): Promise<StandbySource>;
  /**
   * Plans the next cut from the objects that the archive has now. `standing` need not be where the previous plan ended.
   * The previous plan must be closed first.
   */
  plan(standing: Standing, goal: Goal, signal: AbortSignal): Promise<Plan>;
  /** Resolves if the store answers one small request. It may be called before `find`, and during any other call. */
  probe(signal: AbortSignal): Promise<void>;
  /**
   * Returns whether the source table is read-only, according to its newest description in the archive.
   * This method may be called before `find`, and during any other call.
   */
  isReadOnly(signal: AbortSignal): Promise<boolean>;
}

/** Reads whole slots from the archive. Several copies may be open at once. */
export interface SourceCopies {
  /** Opens a base copy without replaying any log. */
  openBase(base: StoredBase, signal: AbortSignal): Promise<SlotCopy>;
  /** Opens the slot's data at `step.last`. If the step has entries, they are replayed on its base copy in a scratch database. */
  openReplayed(step: SlotStep, signal: AbortSignal): Promise<SlotCopy>;
}

/** The standby's slots. Each call goes to the slot's present leader, and fails with `NotLeading` instead of waiting for one. */
export interface StandbySlots {
  at(tableId: number, slot: number): StandbySlot;
}

export interface StandbyManager {
  /** @throws OperatingError if no manager answers, or the table does not exist or is no standby. */
  report(report: StandbyReport, signal: AbortSignal): Promise<StandbyReply>;
}
