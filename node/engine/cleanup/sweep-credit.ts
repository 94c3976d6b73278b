/**
 * Lets sweeps keep up with writes that saturate the node. Pure.
 * A sweep normally yields to the flusher after each step, while writes are only delayed. It would then remove one step's keys for
 * each batch, however many new keys that batch holds. So each new key earns credit, which pays for removals that do not yield.
 *
 * Invariants
 * 1. Without new keys there is no credit, so a mass expiry does not delay the clients' writes.
 * 2. The credit is used only while sweeps are losing against the writes, because paid removals can delay those writes.
 */

/** Sweeps are losing if they find this share of a slot expired. The node then stores a third more keys than are live. */
const LOSING_SHARE = 0.4;
/** Each new key pays for more than one removal, so that a sweep can also catch up. */
const REMOVALS_PER_NEW_KEY = 2;
/** A long key costs one removal for each this many bytes, because its deletion stays in memory until the next flush. */
const KEY_BYTES = 256;
/** The credit is limited to one removal for each this many bytes of the dirty limit. */
const DIRTY_BYTES_PER_REMOVAL = 1024;

export class SweepCredit {
  #addedCount = Number.POSITIVE_INFINITY;
  #removalCount = 0;

  /** @param addedCount the node's keys, plus all keys that expiry has removed. Its growth is the number of new keys. */
  earn(addedCount: number, dirtyLimitBytes: number): void {
    const earned = REMOVALS_PER_NEW_KEY * Math.max(0, addedCount - this.#addedCount);
    this.#removalCount = Math.min(this.#removalCount + earned, dirtyLimitBytes / DIRTY_BYTES_PER_REMOVAL);
    this.#addedCount = addedCount;
  }

  /** Pays for the removal of the due records among the `readCount` records of a step. Returns false if the step must yield. */
  pay(due: readonly { readonly key: Buffer }[], readCount: number): boolean {
    if (due.length < LOSING_SHARE * readCount) return false;
    const cost = due.reduce((sum, { key }) => sum + Math.max(1, key.length / KEY_BYTES), 0);
    if (cost > this.#removalCount) return false;
    this.#removalCount -= cost;
    return true;
  }
}
