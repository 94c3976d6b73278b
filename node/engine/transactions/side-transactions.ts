/**
 * A pool of side transactions. They are open alongside the engine's main transaction,
 * for commands that run atomically on several slots.
 * Invariant: each side transaction has its own slot, and ends before the main transaction.
 * A commit changes only its own slot's entries, so the other transactions' Views stay valid.
 */

import { OverlayTransaction } from "./overlay-transaction.ts";
import type { TransactionDeps } from "./transaction-deps.ts";

/** The most transactions that are kept for reuse. Each holds up to 256 KiB of buffers. */
const MAX_KEPT = 64;

export class SideTransactions {
  readonly #deps: TransactionDeps;
  readonly #all: OverlayTransaction[] = [];
  #takenCount = 0;
  /** The hits and misses of the transactions that were dropped from the pool. */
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

  /** Returns a transaction that is not open. The caller must begin it at once. */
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
