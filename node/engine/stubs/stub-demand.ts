/**
 * Decides which tables get stubs, and how much memory the stubs may borrow from the record cache. Pure.
 * It watches three counts, in which older events fade:
 *
 *   saved       lookups that a stub has answered
 *   avoidable   disk reads that a stub would have saved
 *   other       the remaining disk reads. Those that find nothing do not count, because Bloom filters answer them
 *
 * Invariants
 * 1. A table gets stubs only while saved and avoidable reads outnumber the node's other reads.
 * 2. Stubs return borrowed memory while the other reads have grown by more than the stubs save. They then borrow no more for a pause.
 * 3. A table loses its stubs once it has hardly used them for UNUSED_MS.
 */

/** A count is about the events of this much time. */
const FADE_MS = 5000;
/** The avoidable reads from which stubs are made: 200 a second. */
const START_COUNT = 1000;
/** Below this, a count is too low to go on with a sweep, to keep stubs, or to prove a loss. */
const LEAST_COUNT = 100;
const UNUSED_MS = 300_000;
/** The other reads may vary by this share of all counts before that is taken for a loss. */
const NOISE_SHARE = 1 / 16;
/** The share of their borrowed memory that stubs keep at each update during a loss. */
const KEPT_SHARE = 3 / 4;
/** The pause doubles with each loss, so that a node does not keep trying out what harms it. */
const PAUSE_MS = { least: 15_000, most: 600_000 };

class TableDemand {
  savedCount = 0;
  avoidableCount = 0;
  /** When the table last used its stubs, in monotonic ms. Undefined if it should have none. */
  usedAtMs: number | undefined;
}

export class StubDemand {
  /** The most memory that stubs may take from the record cache. */
  borrowableBytes = Number.POSITIVE_INFINITY;
  otherCount = 0;
  readonly #tables = new Map<number, TableDemand>();
  #updatedMs: number | undefined;
  /** The other reads for each saved or avoidable one, as they would be with the whole cache. */
  #usualRatio = 0;
  #pause = { lengthMs: 0, endMs: Number.NEGATIVE_INFINITY };

  of(table: number): TableDemand {
    return this.#tables.getOrInsertComputed(table, newTableDemand);
  }

  wantsStubs(table: number): boolean {
    return this.#tables.get(table)?.usedAtMs !== undefined;
  }

  /** Whether the table still makes enough avoidable reads to be worth a sweep. */
  wantsSweep(table: number): boolean {
    return (this.#tables.get(table)?.avoidableCount ?? 0) >= LEAST_COUNT;
  }

  /** The share of the recent lookups that a stub has answered, among those that one could answer. It is 1 if there were none. */
  get coverage(): number {
    const { savedCount, avoidableCount } = this.#sum();
    return avoidableCount < 1 ? 1 : savedCount / (savedCount + avoidableCount);
  }

  /** Call this about twice a second. `borrowedBytes` is the memory that the record cache lacks because of stubs. */
  update(nowMs: number, borrowedBytes: number): void {
    const { savedCount, avoidableCount } = this.#sum();
    const usefulCount = savedCount + avoidableCount;
    const isDominant = usefulCount > this.otherCount;
    const ratio = isDominant ? this.otherCount / usefulCount : 1;
    this.#usualRatio = borrowedBytes === 0 ? ratio : Math.min(ratio, this.#usualRatio);
    const lostCount = this.otherCount - this.#usualRatio * usefulCount - savedCount;
    const isLosing = lostCount > Math.max(LEAST_COUNT, NOISE_SHARE * (usefulCount + this.otherCount));
    if (isLosing && borrowedBytes > 0) this.#giveBack(nowMs, borrowedBytes);
    else if (nowMs >= this.#pause.endMs) this.#endPause(isDominant, borrowedBytes);
    // A table with a few stray deletions must not get stubs just because another table needs them.
    const leastCount =
      isDominant && avoidableCount >= START_COUNT ? avoidableCount / (2 * this.#tables.size) : Infinity;
    const keptShare = Math.exp(((this.#updatedMs ?? nowMs) - nowMs) / FADE_MS);
    this.#updatedMs = nowMs;
    this.otherCount *= keptShare;
    for (const [id, table] of this.#tables) {
      const count = table.savedCount + table.avoidableCount;
      if (table.avoidableCount >= leastCount || (table.usedAtMs !== undefined && count >= LEAST_COUNT))
        table.usedAtMs = nowMs;
      else if (table.usedAtMs !== undefined && nowMs - table.usedAtMs >= UNUSED_MS) table.usedAtMs = undefined;
      table.savedCount *= keptShare;
      table.avoidableCount *= keptShare;
      if (table.usedAtMs === undefined && count < 1) this.#tables.delete(id);
    }
  }

  #giveBack(nowMs: number, borrowedBytes: number): void {
    const { lengthMs: lastMs, endMs } = this.#pause;
    const nextMs = nowMs - endMs > PAUSE_MS.most ? PAUSE_MS.least : Math.min(PAUSE_MS.most, 2 * lastMs);
    const lengthMs = nowMs < endMs ? lastMs : nextMs;
    this.#pause = { lengthMs, endMs: nowMs + lengthMs };
    this.borrowableBytes = Math.floor(KEPT_SHARE * borrowedBytes);
  }

  #endPause(isDominant: boolean, borrowedBytes: number): void {
    if (isDominant) this.borrowableBytes = Number.POSITIVE_INFINITY;
    else if (this.otherCount >= LEAST_COUNT) this.borrowableBytes = borrowedBytes;
  }

  #sum(): { readonly savedCount: number; readonly avoidableCount: number } {
    let [savedCount, avoidableCount] = [0, 0];
    for (const table of this.#tables.values()) {
      savedCount += table.savedCount;
      avoidableCount += table.avoidableCount;
    }
    return { savedCount, avoidableCount };
  }
}

function newTableDemand(): TableDemand {
  return new TableDemand();
}
