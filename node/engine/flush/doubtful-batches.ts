/**
 * Tracks the batches that failed on a full disk. The database's own log may have such a batch, so it may appear when the
 * database is reopened.
 *
 * Invariants
 * - Each affected slot's `flushed` record is read again after the reopening.
 * - A batch in doubt must not appear while its slot replays the same log entries, or they would be applied twice.
 *   So the reopening waits until the slot has replayed them, and no slot is reverted while the database is closed.
 */

import { slotKey } from "../format/key-codec.ts";
import { decodeSlotRecord } from "../format/slot-record.ts";
import type { SlotSpace } from "../slot-space.ts";
import type { Store } from "../store/store.ts";
import type { FlushPart } from "./flush-job.ts";

export interface DoubtfulBatchesDeps {
  readonly store: Store;
  /** Called when a batch with the slot's ordered index has failed, but may still have reached the database. */
  readonly onIndexRefused: (space: SlotSpace) => void;
}

export class DoubtfulBatches {
  readonly #deps: DoubtfulBatchesDeps;
  /** The slots whose batch has failed since the database was opened, each with that batch's applied index. */
  readonly #indexes = new Map<SlotSpace, number>();

  constructor(deps: DoubtfulBatchesDeps) {
    this.#deps = deps;
  }

  get isEmpty(): boolean {
    return this.#indexes.size === 0;
  }

  /** Returns the applied index of the slot's failed batch, or 0 if it has none. */
  indexOf(space: SlotSpace): number {
    return this.#indexes.get(space) ?? 0;
  }

  note(parts: readonly FlushPart[]): void {
    for (const { space, frozen } of parts) {
      const { index } = frozen.record.applied;
      space.isInDoubt = true;
      this.#indexes.set(space, Math.max(index, this.indexOf(space)));
      if (frozen.index?.index.mayBeStored) this.#deps.onIndexRefused(space);
    }
  }

  /** Whether a slot was reverted to its flushed state, and has not yet replayed all entries of its failed batch. */
  get isReplaying(): boolean {
    return [...this.#indexes].some(([space, index]) => !space.isDropped && space.appliedIndex < index);
  }

  /** Finds out from the reopened database which batches were stored. */
  async resolve(): Promise<void> {
    const spaces = [...this.#indexes.keys()];
    const values = await this.#deps.store.getMany(spaces.map(({ table, slot }) => slotKey(table, slot)));
    for (const [i, space] of spaces.entries()) {
      space.isInDoubt = false;
      const value = space.isDropped ? undefined : values[i];
      if (value === undefined) continue;
      space.flushed = decodeSlotRecord(value);
      space.settleCount++;
      // Drop the stored generation if the slot no longer uses it. For example, the failed batch included a FLUSHDB that was
      // replayed since. Each execution of a FLUSHDB allocates a different generation.
      const { generation } = space.flushed;
      if (generation !== space.generation && !space.droppedGenerations.includes(generation)) {
        space.droppedGenerations.push(generation);
      }
    }
    this.#indexes.clear();
  }
}
