/**
 * Tracks whether the database accepts writes, and reopens it after a full disk.
 *
 *   writable ⇄ full        the database refuses all writes until it is reopened
 *   writable, full → damaged     it serves reads, and never accepts a write again
 *   any → failed           the node is about to exit
 *
 * Invariants
 * 1. Reads are paused while the database is closed. If the disk is too full to open it, they stay paused.
 * 2. A batch that failed on a full disk may still appear after the reopening (doubtful-batches.ts).
 * 3. The caller of a method that may reopen the database holds the store's lock (store-lock.ts).
 */

import { assert } from "../../base/assert.ts";
import { codeOf, OperatingError } from "../../base/errors.ts";
import type { RecordCache } from "../cache/record-cache.ts";
import type { ReadPath } from "../reads/read-path.ts";
import type { SlotSpace } from "../slot-space.ts";
import { isStoreDamage } from "../store/store.ts";
import { DoubtfulBatches, type DoubtfulBatchesDeps } from "./doubtful-batches.ts";
import type { FlushPart } from "./flush-job.ts";

export interface StoreRecoveryDeps extends DoubtfulBatchesDeps {
  readonly cache: RecordCache;
  readonly reads: ReadPath;
  /** Returns whether the disk has room, and may free space first. Called after StoreFull, before the database is reopened. */
  readonly makeDiskRoom: () => boolean;
  /** Called when damage makes the database refuse all writes. The dirty data stays in the cache and in the log. */
  readonly onUnwritable: (error: unknown) => void;
  /** Stops the node after a failure of the database. */
  readonly fatal: (error: unknown) => void;
}

/** The flusher's ticks between two attempts to reopen the database after StoreFull. */
const REOPEN_TICKS = 8;

type StoreState =
  | { readonly kind: "writable" }
  | { readonly kind: "full"; readonly reopenAtTick: number }
  | { readonly kind: "damaged" }
  | { readonly kind: "failed" };

export type StoreCondition = StoreState["kind"];
export type StoreFault = Exclude<StoreCondition, "writable">;

export class StoreRecovery {
  readonly #deps: StoreRecoveryDeps;
  readonly #doubtful: DoubtfulBatches;
  #state: StoreState = { kind: "writable" };

  constructor(deps: StoreRecoveryDeps) {
    this.#deps = deps;
    this.#doubtful = new DoubtfulBatches(deps);
  }

  get condition(): StoreCondition {
    return this.#state.kind;
  }

  /** Whether the database has refused a write for lack of space, and has not been reopened since. */
  get isFull(): boolean {
    return this.#state.kind === "full";
  }

  /** Whether the database will never accept a write again. */
  get isBroken(): boolean {
    return this.#state.kind === "damaged" || this.#state.kind === "failed";
  }

  /**
   * Returns the slot's highest applied index that may be in the database.
   * This includes a failed batch that may appear after a reopening.
   */
  storedIndex(space: SlotSpace): number {
    return Math.max(space.flushed.applied.index, this.#doubtful.indexOf(space));
  }

  noteFull(): void {
    if (!this.isBroken) this.#state = { kind: "full", reopenAtTick: this.#deps.cache.dirty.tick + 1 };
  }

  /** Stops the node. Nothing more is flushed, because the cache may hold a half-applied change. */
  fail(error: unknown): void {
    this.#state = { kind: "failed" };
    this.#deps.fatal(error);
  }

  /**
   * Handles the error with which the database has refused the batches of `parts`, and returns its kind.
   * After a bulk job, the database is reopened at once, so it may be writable again.
   */
  async noteRefusal(error: unknown, parts: readonly FlushPart[], isBulk: boolean): Promise<StoreFault> {
    const fault = codeOf(error) === "StoreFull" ? "full" : isStoreDamage(error) ? "damaged" : "failed";
    switch (fault) {
      case "full":
        this.noteFull();
        this.#doubtful.note(parts);
        break;
      case "damaged":
        if (isBulk) this.#doubtful.note(parts);
        if (!this.isBroken) this.#state = { kind: "damaged" };
        this.#deps.onUnwritable(error);
        break;
      case "failed":
        this.fail(error);
        return fault;
    }
    if (isBulk) await this.#dropUnsaved().catch((failure: unknown) => this.fail(failure));
    return fault;
  }

  /** Like `recover`, but spaces its attempts out. */
  async recoverIfDue(): Promise<void> {
    const state = this.#state;
    if (state.kind === "full" && this.#deps.cache.dirty.tick >= state.reopenAtTick) await this.recover();
  }

  /** Reopens a full database, if there is room and no slot is replaying the entries of a batch in doubt. */
  async recover(): Promise<void> {
    const { makeDiskRoom, cache } = this.#deps;
    assert(this.isFull, "only a full database is recovered");
    if (!makeDiskRoom() || this.#doubtful.isReplaying) return;
    this.#state = { kind: "full", reopenAtTick: cache.dirty.tick + REOPEN_TICKS };
    await this.#closeAndOpen();
  }

  /** Reopens a writable database, so that new options take effect. */
  async reopen(): Promise<void> {
    assert(this.condition === "writable", "only a writable database is reopened for its options");
    assert(this.#doubtful.isEmpty, "a writable database has no batch in doubt");
    if (!(await this.#closeAndOpen())) this.noteFull();
  }

  /**
   * Reopens the database after a bulk job has failed. Its batches may be visible without being durable,
   * so a slot that was rolled back meanwhile would apply their entries twice.
   */
  async #dropUnsaved(): Promise<void> {
    if (this.isFull) this.#deps.makeDiskRoom();
    if (await this.#closeAndOpen()) return;
    if (this.isBroken) this.fail(new OperatingError("StoreFailed", "the database is damaged, and its disk is full"));
  }

  /** Returns false if the disk is too full to open the database. */
  async #closeAndOpen(): Promise<boolean> {
    const { store, reads } = this.#deps;
    reads.pause();
    try {
      await store.close();
      await store.open();
    } catch (error) {
      if (codeOf(error) === "StoreFull") return false;
      throw error;
    }
    await this.#doubtful.resolve();
    if (this.isFull) this.#state = { kind: "writable" };
    reads.resume();
    return true;
  }
}
