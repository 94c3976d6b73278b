/** Decides from the amount and age of the dirty data when a slot is due for its flush, and how long writes must wait. */

import { MAX_WRITE_DELAY_MS, OVERRUN } from "../../base/time/write-delays.ts";
import type { RecordCache } from "../cache/record-cache.ts";
import type { FrozenSet, SlotSpace } from "../slot-space.ts";

export interface FlusherOptions {
  /** The interval at which the flusher checks which slots are due. */
  readonly tickMs: number;
  /**
   * A slot is flushed once it has been dirty for this many intervals of `tickMs`.
   * The delay is a few seconds, because flushing the same hot records again and again is the largest cost.
   */
  readonly ageTicks: number;
  /** A slot is flushed when it has more dirty bytes than this, so that no batch is much larger. */
  readonly slotDirtyBytes: number;
  /** Dirty bytes of the node at which writes have to wait. */
  readonly dirtyLimitBytes: number;
}

/**
 * Two thresholds for the node's dirty data, as shares of the dirty limit.
 * Above PRESSURE, slots are flushed without waiting for `ageTicks`.
 * Above CEILING_PRESSURE, they are flushed even if replication has asked for a delay (`ceilingOf`).
 */
const PRESSURE = 0.5;
const CEILING_PRESSURE = 0.75;
/**
 * While the node has more than `fromDirtyBytes` of dirty data, slots wait `ageFactor` times as long for their flush.
 * Flushing a record costs more CPU than a SET does, so it pays to cover more overwrites with one flush.
 * The extra wait ends after `maxChangedBytes` of writes on the node, which a recovery can replay in a few seconds.
 */
const BUSY = { fromDirtyBytes: 2 * 1024 * 1024, ageFactor: 5, maxChangedBytes: 128 * 1024 * 1024 };
/**
 * Limits the number of dirty entries to the dirty limit divided by `bytesPerEntry`, but allows at least `least` entries.
 * This bounds the recovery time, because a replay reads the old record of every entry, however small the entry is.
 * A small cache reaches its limit on dirty bytes first.
 */
const ENTRY_LIMIT = { bytesPerEntry: 512, least: 256 * 1024 };

export class FlushPolicy {
  readonly #options: FlusherOptions;
  readonly #dirty: RecordCache["dirty"];
  readonly #entryLimit: number;
  #dirtyLimitBytes: number;
  /** Dirty entries that are not frozen, as of the last tick or the end of the last job. */
  #entryCount = 0;

  constructor(options: FlusherOptions, dirty: RecordCache["dirty"]) {
    this.#options = options;
    this.#dirty = dirty;
    this.#entryLimit = Math.max(ENTRY_LIMIT.least, options.dirtyLimitBytes / ENTRY_LIMIT.bytesPerEntry);
    this.#dirtyLimitBytes = options.dirtyLimitBytes;
    dirty.slotLimitBytes = options.slotDirtyBytes;
    dirty.limitBytes = PRESSURE * options.dirtyLimitBytes;
  }

  /** The dirty bytes or the dirty entries as a share of their limit, whichever is higher. */
  get load(): number {
    return Math.max(this.#dirty.sizeBytes / this.#dirtyLimitBytes, this.#entryCount / this.#entryLimit);
  }

  countEntries(): void {
    this.#entryCount = this.#dirty.countQueuedEntries();
  }

  scaleLimit(share: number): void {
    this.#dirtyLimitBytes = share * this.#options.dirtyLimitBytes;
    this.#dirty.limitBytes = Math.floor(PRESSURE * this.#dirtyLimitBytes);
  }

  /**
   * The delay is 0 while the dirty data is at most half of its limit, and rises to MAX_WRITE_DELAY_MS at the limit.
   * A bulk job frees its entries only at its end, so the delay then starts at CEILING_PRESSURE.
   * It is `OVERRUN.delayMs` while the dirty data is far above the limit, but only while a flush is working on it.
   */
  writeDelayMs(isWritingBulk: boolean, isFlushing: boolean): number {
    const { load } = this;
    const fromLoad = isWritingBulk ? CEILING_PRESSURE : PRESSURE;
    if (load <= fromLoad) return 0;
    const isOverrun = this.#dirty.sizeBytes > OVERRUN.dirtyLimits * this.#options.dirtyLimitBytes;
    if (isOverrun && isFlushing) return OVERRUN.delayMs;
    return MAX_WRITE_DELAY_MS * Math.min(1, (load - fromLoad) / (1 - fromLoad)) ** 2;
  }

  isDue(space: SlotSpace): boolean {
    // Wait while a draft's pages are still moving into the slot (`arriving`).
    // Freezing the slot would move all remaining pages at once, and stall the event loop.
    if (space.frozen !== undefined || space.arriving !== undefined) return false;
    const dirty = this.#dirty;
    if (space.dirtyBytes > this.#options.slotDirtyBytes) return true;
    if (this.load > PRESSURE) return true;
    if (space.holdUntilTick > dirty.tick) return false;
    const mayWait =
      dirty.sizeBytes > BUSY.fromDirtyBytes && dirty.changedBytes - space.queuedAtBytes < BUSY.maxChangedBytes;
    return dirty.tick - space.queuedSinceTick >= (mayWait ? BUSY.ageFactor : 1) * this.#options.ageTicks;
  }

  /** Whether the frozen changes must be written although replication has asked for a delay. */
  isUrgent(space: SlotSpace, frozen: FrozenSet): boolean {
    return space.dirtyBytes + frozen.early.sizeBytes > this.#options.slotDirtyBytes || this.load > CEILING_PRESSURE;
  }
}
