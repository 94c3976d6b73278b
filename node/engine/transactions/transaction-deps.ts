/** What an OverlayTransaction works with. */

import type { DirtyList } from "../cache/dirty-list.ts";
import type { RecordCache } from "../cache/record-cache.ts";
import type { ReadPath } from "../reads/read-path.ts";
import type { SlotSpace } from "../slot-space.ts";

/** What a transaction does to its slot beyond single entries. */
export interface SlotChanges {
  /** The slot continues under a new, empty generation. Answers what was dirty in the old one, to be freed. */
  switchGeneration(space: SlotSpace): readonly DirtyList[];
  /** A commit or rollback threw half way, and the cache is no state of the slot: ends the node without a flush. Throws it again. */
  fail(error: unknown): never;
}

export interface TransactionDeps {
  readonly cache: RecordCache;
  readonly reads: ReadPath;
  readonly changes: SlotChanges;
  /** It is open only while the engine's first transaction is, so it must evict nothing at its end. */
  readonly isBeside?: boolean;
  /** It stays open while other work uses the cache (overlay-transaction.ts). */
  readonly isLasting?: boolean;
}
