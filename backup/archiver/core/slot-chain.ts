/**
 * Tracks one slot's chain: its archived log entries, in unbroken sequence from a base copy.
 * If a failover undoes archived entries, the chain is rewound to a position that the new leader also has.
 */

import type { LogPosition } from "../../../node/wire/replication/binlog-sync.ts";
import type { SlotCheckpoint } from "../../archive/objects.ts";

/**
 * How many earlier log positions are remembered, to find one that a new leader shares after a failover.
 * They are spaced exponentially, so at five fetches a second they reach back several minutes.
 */
const MAX_KNOWN = 12;
const MAX_TERMS = 8;
const NO_BASE: SlotCheckpoint["base"] = { timeMs: 0, index: 0, sizeBytes: 0, storedBytes: 0 };

export class SlotChain {
  /** The archive has all entries up to this time. */
  timeMs = 0;
  /** The slot's current time, as its leader last reported it. */
  nowMs = 0;
  /** `sinceMs` and `base` have the same meaning as in SlotCheckpoint. */
  sinceMs = 0;
  base = NO_BASE;
  /** How many fetches have caught up with the end of the leader's log. */
  caughtUpCount = 0;
  /** The last fetched position, followed by a sample of earlier ones to which a failover can rewind the chain. */
  #known: LogPosition[];
  /**
   * The position of the newest base copy. It is always offered as a rewind target, unlike the thinned-out positions in `#known`.
   * A rewind therefore invalidates the copy only if the new leader really lacks that position.
   */
  #basePosition: LogPosition | undefined;
  /** The first known index of each recent term, oldest first. */
  #terms: LogPosition[];
  #advanceCount = 0;

  constructor(start: LogPosition) {
    this.#known = [start];
    this.#terms = [start];
  }

  /**
   * Rebuilds a slot's chain from its newest archived checkpoint, when the archiver starts.
   * @param older the slot's checkpoints in earlier log objects, newest first.
   */
  static resume(checkpoint: SlotCheckpoint, older: readonly SlotCheckpoint[]): SlotChain {
    const chain = new SlotChain(checkpoint.position);
    chain.timeMs = checkpoint.timeMs;
    chain.sinceMs = checkpoint.sinceMs;
    chain.base = checkpoint.base;
    for (const { position, sinceMs } of older.slice(0, MAX_KNOWN - 1)) {
      const isEarlier = position.index < (chain.#known.at(-1) as LogPosition).index;
      if (isEarlier && sinceMs === chain.sinceMs) chain.#known.push(position);
    }
    return chain;
  }

  get position(): LogPosition {
    return this.#known[0] as LogPosition;
  }

  /** The positions to which the chain can be rewound, newest first. */
  get known(): LogPosition[] {
    const positions = this.#basePosition === undefined ? this.#known : [...this.#known, this.#basePosition];
    return positions.toSorted((a, b) => b.index - a.index);
  }

  get checkpoint(): SlotCheckpoint {
    return { position: this.position, timeMs: this.timeMs, sinceMs: this.sinceMs, base: this.base };
  }

  /** Extends the chain to `last`. The new entries must directly follow `position`, and all have the term of `last`. */
  advance(last: LogPosition): void {
    const { term, index } = this.position;
    if (last.term !== term) this.#terms = [...this.#terms.slice(1 - MAX_TERMS), { ...last, index: index + 1 }];
    this.#known.unshift(last);
    if (this.#known.length <= MAX_KNOWN) return;
    const count = ++this.#advanceCount;
    const trailingZeros = 31 - Math.clz32(count & -count);
    this.#known.splice(Math.min(MAX_KNOWN, 2 + trailingZeros), 1);
  }

  /**
   * Moves the end of the chain back to `to`, after a failover has undone the later entries.
   * `to` must be one of the `known` positions.
   */
  rewind(to: LogPosition): void {
    this.#known = [to, ...this.#known.filter(({ index }) => index < to.index)];
    const terms = this.#terms.filter(({ index }) => index <= to.index);
    this.#terms = terms.length > 0 ? terms : [to];
    this.timeMs = 0;
    if (to.index >= this.base.index) return;
    this.sinceMs = 0;
    this.base = NO_BASE;
    this.#basePosition = undefined;
  }

  /** Whether the entry is on the chain. Term and index identify an entry, because a slot never uses the same pair twice. */
  contains({ term, index }: LogPosition): boolean {
    return index <= this.position.index && this.#terms.findLast((start) => start.index <= index)?.term === term;
  }

  /** Records a new base copy. The chain must contain `position`. */
  addBase(position: LogPosition, copy: Omit<SlotCheckpoint["base"], "index">): void {
    const { timeMs, sizeBytes, storedBytes } = copy;
    this.base = { timeMs, index: position.index, sizeBytes, storedBytes };
    this.#basePosition = position;
    this.sinceMs ||= timeMs;
  }
}
