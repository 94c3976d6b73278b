/**
 * Tracks a table's total size on one node, and decides from it when to evict and
 * when writes wait (docs/decisions/0040-quotas.md#shared-use-and-sampled-eviction). Pure.
 *
 * Invariants
 * 1. Each slot counts once, with its last reported size. So a failover neither doubles nor loses that size.
 * 2. A leader's writes wait if its slots have grown too much since the last report that the other leaders confirmed.
 *    So no leader underestimates the size by more than 3 % of the limit.
 * 3. Above the limit, the node with the coldest keys evicts first. Nodes with similarly cold keys start before the table is 2 %
 *    above the limit. Nodes with much warmer keys do not evict.
 * 4. From 4 % above the limit, writers may add only one byte for every two that eviction frees.
 * 5. A slot's size is unverified until its data has been recounted, and may be too high until then.
 *    Such a size can cause writes to be refused, but never causes an eviction.
 */

import { assert } from "../../base/assert.ts";

const UNCONFIRMED_SHARE = 0.03;
const EVICTION_BAND = 0.02;
const SLOWDOWN_SHARE = 1.04;
/** The minimum distance from `maxBytes` to the hard ceiling. The ceiling is `maxBytes + max(maxBytes, LEAST_HEADROOM_BYTES)`. */
const LEAST_HEADROOM_BYTES = 64 * 1024 * 1024;
/**
 * This fraction of `maxBytes` has two uses:
 * - A size change this large is reported to the other nodes at once.
 * - It caps `#creditBytes`, the bytes that throttled writers may add in return for space that eviction has freed.
 */
const STEP_SHARE = 0.005;
/** Nodes report the coldness of their eviction candidates on a logarithmic scale. Twice as cold is this many steps higher. */
const STEPS_AN_OCTAVE = 16;
const MIDDLE_STEP = 2 ** 15;
/**
 * The warmer a node's keys are, the further above the limit it starts to evict.
 * If they are this many steps of `coldnessStep` warmer than the coldest node's, it starts at
 * `maxBytes * (1 + EVICTION_BAND / 2)`.
 */
const HALF_BAND_STEPS = 4;

export const WARMEST_STEP = 1;
export const COLDEST_STEP = 2 * MIDDLE_STEP - 1;

/**
 * Converts a coldness to a step from 1 to 65,535 on a logarithmic scale, which nodes exchange and compare.
 * Coldness is a positive number, such as the idle time under LRU. The colder a key is, the sooner it should be evicted.
 */
export function coldnessStep(coldness: number): number {
  return Math.max(
    WARMEST_STEP,
    Math.min(COLDEST_STEP, MIDDLE_STEP + Math.round(STEPS_AN_OCTAVE * Math.log2(coldness))),
  );
}

export class SizeLedger {
  maxBytes: number;
  usedBytes = 0;
  /** The number of other nodes that lead slots of the table. */
  otherLeaderCount = 0;
  /** How much this node's slots have grown since the last size report that all other leaders have confirmed. */
  unconfirmedBytes = 0;
  /** This node evicts no key whose `coldnessStep` is below this value, because another node has much colder keys to evict. */
  leastColdness = 0;
  readonly #sizes: Float64Array;
  /** For each slot, 1 if its size has not been verified by a recount and may be too high (invariant 5). */
  readonly #isUnverified: Uint8Array;
  /** For each slot, 1 once its size has been measured or reported. */
  readonly #isKnown: Uint8Array;
  #verifiedBytes = 0;
  /** Whether a peer has reported sizes so large that the sums exceed the safe integers, and are inexact. */
  #isRounded = false;
  readonly #changed = new Set<number>();
  #unreportedBytes = 0;
  #creditBytes = 0;
  /**
   * How far above the limit this node starts to evict, as a share of EVICTION_BAND.
   * Infinity means that it leaves all eviction to other nodes.
   */
  #deference = 0;

  constructor(slotCount: number, maxBytes: number) {
    this.#sizes = new Float64Array(slotCount);
    this.#isUnverified = new Uint8Array(slotCount);
    this.#isKnown = new Uint8Array(slotCount);
    this.maxBytes = maxBytes;
  }

  /** Whether `usedBytes` covers every slot. It does not until this node has heard from each leader once. */
  get isComplete(): boolean {
    return !this.#isKnown.includes(0);
  }

  get isOver(): boolean {
    return this.usedBytes > this.maxBytes;
  }

  get ceilingBytes(): number {
    return this.maxBytes + Math.max(this.maxBytes, LEAST_HEADROOM_BYTES);
  }

  /**
   * Whether the table is larger than `ceilingBytes`.
   * Slot sizes that no recount has verified are left out, as they may be too high.
   */
  get exceedsCeiling(): boolean {
    return this.#verifiedBytes > this.ceilingBytes;
  }

  get hasChanges(): boolean {
    return this.#changed.size > 0;
  }

  /** Whether the size changes must be sent to the other nodes before the next regular report. */
  get isReportDue(): boolean {
    return (
      Math.abs(this.#unreportedBytes) >= STEP_SHARE * this.maxBytes || 2 * this.unconfirmedBytes > this.#windowBytes
    );
  }

  get awaitsConfirmation(): boolean {
    return this.unconfirmedBytes > this.#windowBytes;
  }

  /** Whether writes must wait until eviction has freed more space (invariant 4). This applies only to a table that can evict. */
  get awaitsEviction(): boolean {
    return this.#creditBytes <= 0 && this.#isFarOver;
  }

  /** The bytes that this node should evict now. Zero or less means none. */
  get excessBytes(): number {
    return this.#verifiedBytes - this.maxBytes * (1 + EVICTION_BAND * this.#deference);
  }

  /**
   * Whether the table exceeds `maxBytes` even without the slots whose sizes are unverified and may be too high.
   * Keys are evicted only while this is true.
   */
  get isSurelyOver(): boolean {
    return this.#verifiedBytes > this.maxBytes;
  }

  get #windowBytes(): number {
    return (UNCONFIRMED_SHARE * this.maxBytes) / this.otherLeaderCount;
  }

  get #isFarOver(): boolean {
    return this.#verifiedBytes > SLOWDOWN_SHARE * this.maxBytes;
  }

  /** Records the size of a slot that this node leads, and queues a change for the next report. */
  setLed(slot: number, sizeBytes: number, isVerified = true): void {
    const growthBytes = sizeBytes - (this.#sizes[slot] as number);
    if (growthBytes === 0 && isVerified === (this.#isUnverified[slot] === 0) && this.#isKnown[slot]) return;
    if (growthBytes > 0 && this.#isFarOver) this.#creditBytes -= growthBytes;
    this.#changed.add(slot);
    this.#unreportedBytes += growthBytes;
    this.unconfirmedBytes = this.otherLeaderCount === 0 ? 0 : Math.max(0, this.unconfirmedBytes + growthBytes);
    this.setHeard(slot, sizeBytes, isVerified);
  }

  /** Records the size of a slot that another node leads, or that has no leader. */
  setHeard(slot: number, sizeBytes: number, isVerified = true): void {
    assert(slot < this.#sizes.length && sizeBytes >= 0, "a size is that of a slot of the table, and is not negative");
    const growthBytes = sizeBytes - (this.#sizes[slot] as number);
    this.#verifiedBytes += (isVerified ? sizeBytes : 0) - (this.#isUnverified[slot] ? 0 : sizeBytes - growthBytes);
    const creditBefore = this.#creditBytes;
    this.#isUnverified[slot] = Number(!isVerified);
    this.#isKnown[slot] = 1;
    this.#sizes[slot] = sizeBytes;
    this.usedBytes += growthBytes;
    this.#isRounded ||= this.usedBytes > Number.MAX_SAFE_INTEGER;
    if (!this.#isFarOver) this.#creditBytes = 0;
    else if (growthBytes < 0) {
      const shareBytes = -growthBytes / (2 * (1 + this.otherLeaderCount));
      this.#creditBytes = Math.min(STEP_SHARE * this.maxBytes, this.#creditBytes + shareBytes);
    }
    assert(
      this.#creditBytes - creditBefore <= Math.max(0, -growthBytes) / 2 + 1 || !this.#isFarOver,
      "slowed writers earn at most half of what is freed",
    );
  }

  /** Adds up all slots again, and asserts that the running sums agree. */
  audit(): void {
    let [usedBytes, verifiedBytes] = [0, 0];
    for (let slot = 0; slot < this.#sizes.length; slot++) {
      usedBytes += this.#sizes[slot] as number;
      if (this.#isUnverified[slot] === 0) verifiedBytes += this.#sizes[slot] as number;
    }
    const isSame = usedBytes === this.usedBytes && verifiedBytes === this.#verifiedBytes;
    assert(isSame || this.#isRounded, "each slot counts once, with its last size");
    [this.usedBytes, this.#verifiedBytes] = [usedBytes, verifiedBytes];
    this.#isRounded = usedBytes > Number.MAX_SAFE_INTEGER;
  }

  /**
   * Sets how far above the limit this node starts to evict, so that nodes with colder keys evict first (invariant 3).
   * All arguments are on the scale of `coldnessStep`.
   * @param own the coldness of this node's eviction candidates.
   * @param coldest the highest coldness among the other nodes, or 0 if none of them can evict.
   */
  compareColdness(own: number, coldest: number, toleranceSteps: number): void {
    this.leastColdness = coldest - toleranceSteps;
    const bandShare = 1 - 2 ** (Math.min(0, own - coldest) / HALF_BAND_STEPS);
    this.#deference = own < this.leastColdness ? Number.POSITIVE_INFINITY : bandShare;
    assert(own < coldest || this.#deference === 0, "the node with the coldest keys evicts from the limit on");
  }

  /** Includes the slot's size in the next report to the other nodes, even if it has not changed. */
  repeat(slot: number): void {
    this.#changed.add(slot);
  }

  /** Returns the slot sizes that have changed since the last report, and marks them as reported. */
  takeChanges(): { readonly slot: number; readonly usedBytes: number; readonly isVerified: boolean }[] {
    const sizes = Array.from(this.#changed, (slot) => ({
      slot,
      usedBytes: this.#sizes[slot] as number,
      isVerified: this.#isUnverified[slot] === 0,
    }));
    this.#changed.clear();
    this.#unreportedBytes = 0;
    return sizes;
  }

  /** Records that the other leaders have received a report. `sizeBytes` is the value that `unconfirmedBytes` had when it was sent. */
  confirm(sizeBytes: number): void {
    assert(sizeBytes >= 0, "a confirmation never adds to the unconfirmed growth");
    this.unconfirmedBytes = Math.max(0, this.unconfirmedBytes - sizeBytes);
  }
}
