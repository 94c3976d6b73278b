/**
 * The transactions that are open beside the engine's first one, for commands that run as one on several slots.
 * Invariant: each has a slot of its own, and all end before the first one does. A commit changes only entries of its own slot,
 * so the Views of the others stay valid.
 */

import { OverlayTransaction } from "./overlay-transaction.ts";
import type { TransactionDeps } from "./transaction-deps.ts";

/** Each keeps up to 256 KiB of buffers. */
const MAX_KEPT = 64;

export class SideTransactions {
  readonly #deps: TransactionDeps;
  readonly #all: OverlayTransaction[] = [];
  #takenCount = 0;
  /** Counted by transactions that were let go. */
  readonly #former = { hits: 0, misses: 0 };

  constructor(deps: TransactionDeps) {
    this.#deps = { ...deps, isBeside: true };
  }

  get hitCount(): number {
    return this.#all.reduce((sum, tx) => sum + tx.hitCount, this.#former.hits);
  }

  get missCount(): number {
    return this.#all.reduce((sum, tx) => sum + tx.missCount, this.#former.misses);
  }

  /** One that is not open. The caller begins it at once. */
  take(): OverlayTransaction {
    const all = this.#all;
    if (!all[0]?.isOpen) this.#takeBack();
    const tx = all[this.#takenCount] ?? new OverlayTransaction(this.#deps);
    all[this.#takenCount++] = tx;
    return tx;
  }

  #takeBack(): void {
    this.#takenCount = 0;
    if (this.#all.length <= MAX_KEPT) return;
    for (const { hitCount, missCount } of this.#all.splice(MAX_KEPT)) {
      this.#former.hits += hitCount;
      this.#former.misses += missCount;
    }
  }
}
