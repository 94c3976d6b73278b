/**
 * Knows which slots have changes that the database lacks, and chooses the slots of the next flush job. Such a slot is:
 * - queued, while it has dirty entries that are not frozen (`DirtyTracker.queue`);
 * - held, while its frozen set waits for a commit, for its followers or for room in a job;
 * - rolled back, until the entries that a rollback has discarded are replayed and flushed.
 *
 * Invariant: no job gets a frozen set beyond the slot's commit index.
 */

import type { RecordCache } from "../cache/record-cache.ts";
import type { FrozenSet, SlotSpace } from "../slot-space.ts";
import { measureInMemtable } from "./bulk-job.ts";
import type { FlushPart } from "./flush-job.ts";
import type { FlushPolicy } from "./flush-policy.ts";

export interface FlushQueueDeps {
  readonly cache: RecordCache;
  /** Returns the highest applied index that may be flushed now. Replication uses it to delay a slot's flush. */
  readonly ceilingOf: (space: SlotSpace) => number;
  /**
   * Returns the slot's commit index. No flush exceeds it, even under memory pressure: the database holds only committed entries
   * of a consistent table.
   */
  readonly commitIndexOf?: ((space: SlotSpace) => number) | undefined;
}

/** A slot's discarded changes that its log still has: the index of the last one, and the wall-clock time of the first. */
interface Rollback {
  readonly index: number;
  readonly sinceMs: number;
}

export class FlushQueue {
  readonly #policy: FlushPolicy;
  readonly #deps: FlushQueueDeps;
  #held = new Set<SlotSpace>();
  readonly #rollbacks = new Map<SlotSpace, Rollback>();

  constructor(policy: FlushPolicy, deps: FlushQueueDeps) {
    this.#policy = policy;
    this.#deps = deps;
  }

  /** Returns the slots that are held, queued or rolled back. A slot may be listed twice. */
  list(): SlotSpace[] {
    return [...this.#held, ...this.#deps.cache.dirty.queue, ...this.#rollbacks.keys()];
  }

  /** Returns the wall-clock time of the slot's oldest change that the database lacks, or Infinity if there is none. */
  unflushedSinceMs(space: SlotSpace): number {
    if (space.isDropped) return Number.POSITIVE_INFINITY;
    return Math.min(
      space.isQueued ? space.dirtySinceMs : Number.POSITIVE_INFINITY,
      space.frozen?.dirtySinceMs ?? Number.POSITIVE_INFINITY,
      this.#findRollback(space)?.sinceMs ?? Number.POSITIVE_INFINITY,
    );
  }

  /** Whether the database lacks entries that a rollback has discarded. */
  isRolledBack(space: SlotSpace): boolean {
    return this.#findRollback(space) !== undefined;
  }

  /** Whether the slot has yet to replay entries that a rollback has discarded. */
  isReplaying(space: SlotSpace): boolean {
    return space.appliedIndex < (this.#findRollback(space)?.index ?? 0);
  }

  /** Call this just before the slot's unflushed changes are discarded. Its log will then be replayed up to `replayIndex`. */
  noteRollback(space: SlotSpace, replayIndex: number): void {
    const index = Math.min(replayIndex, Math.max(space.appliedIndex, this.#findRollback(space)?.index ?? 0));
    this.#rollbacks.set(space, { index, sinceMs: this.unflushedSinceMs(space) });
  }

  /** Freezes the slots that are due, and returns a job of up to about `limitBytes`. */
  takeDue(limitBytes: number): readonly FlushPart[] {
    const { dirty } = this.#deps.cache;
    const job: FlushPart[] = [];
    let roomBytes = limitBytes;
    const stillHeld = new Set<SlotSpace>();
    const offer = (space: SlotSpace, frozen: FrozenSet) => {
      if (roomBytes > 0 && this.#mayWrite(space, frozen)) {
        job.push({ space, frozen });
        roomBytes -= measureInMemtable(frozen);
      } else {
        stillHeld.add(space);
      }
    };
    for (const space of this.#held) if (space.frozen !== undefined) offer(space, space.frozen);
    const waiting: SlotSpace[] = [];
    for (const space of dirty.queue) {
      if (space.isDropped) continue;
      if (roomBytes <= 0 || !this.#policy.isDue(space)) waiting.push(space);
      else offer(space, dirty.freeze(space));
    }
    dirty.queue = waiting;
    this.#held = stillHeld;
    for (const space of this.#rollbacks.keys()) if (!this.isRolledBack(space)) this.#rollbacks.delete(space);
    return job;
  }

  /**
   * Returns a job of the first of `spaces`, whether or not they are due, and the number of slots that it has considered.
   * A slot that was frozen before contributes only its frozen set. A slot with uncommitted entries is frozen and held.
   */
  take(spaces: readonly SlotSpace[], limitBytes: number): { readonly job: FlushPart[]; readonly count: number } {
    const { dirty } = this.#deps.cache;
    const job: FlushPart[] = [];
    let count = 0;
    for (let roomBytes = limitBytes; count < spaces.length && roomBytes > 0; count++) {
      const space = spaces[count] as SlotSpace;
      if (space.isDropped || (space.frozen === undefined && !space.isQueued)) continue;
      const frozen = space.frozen ?? dirty.freeze(space);
      this.#held.delete(space);
      if (this.#isCommitted(space, frozen)) {
        job.push({ space, frozen });
        roomBytes -= measureInMemtable(frozen);
      } else {
        this.#held.add(space);
      }
    }
    dirty.queue = dirty.queue.filter(({ isQueued }) => isQueued);
    return { job, count };
  }

  /** Returns the slot's last rollback, unless the database has all of its entries by now. */
  #findRollback(space: SlotSpace): Rollback | undefined {
    const rollback = this.#rollbacks.get(space);
    return rollback && !space.isDropped && space.flushed.applied.index < rollback.index ? rollback : undefined;
  }

  #isCommitted(space: SlotSpace, frozen: FrozenSet): boolean {
    return frozen.record.applied.index <= (this.#deps.commitIndexOf?.(space) ?? Number.POSITIVE_INFINITY);
  }

  #mayWrite(space: SlotSpace, frozen: FrozenSet): boolean {
    if (!this.#isCommitted(space, frozen)) return false;
    return frozen.record.applied.index <= this.#deps.ceilingOf(space) || this.#policy.isUrgent(space, frozen);
  }
}
