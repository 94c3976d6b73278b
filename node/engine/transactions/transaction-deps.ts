/** The dependencies of an OverlayTransaction. */

import type { DirtyList } from "../cache/dirty-list.ts";
import type { RecordCache } from "../cache/record-cache.ts";
import type { ReadPath } from "../reads/read-path.ts";
import type { SlotSpace } from "../slot-space.ts";
import type { StubCheck } from "../stubs/stub-check.ts";

/** The operations of a transaction that affect its whole slot. */
export interface SlotChanges {
  /** Gives the slot a new, empty generation. Returns the old generation's dirty lists, whose entries the caller must free. */
  switchGeneration(space: SlotSpace): readonly DirtyList[];
  /**
   * Called when a commit or rollback has thrown halfway, and left the cache inconsistent.
   * Stops the node without a flush, and rethrows the error.
   */
  fail(error: unknown): never;
}

export interface TransactionDeps {
  readonly cache: RecordCache;
  readonly reads: ReadPath;
  readonly changes: SlotChanges;
  readonly stubCheck: StubCheck;
  /** See ExpiryRefresh. */
  readonly mayKeepExpiryEntries: (space: SlotSpace) => boolean;
  /** Set for a side transaction. It must evict nothing when it ends, because the engine's main transaction is still open. */
  readonly isBeside?: boolean;
  /** Set for a lasting transaction, which stays open while other work uses the cache (overlay-transaction.ts). */
  readonly isLasting?: boolean;
}
