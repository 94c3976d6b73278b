/**
 * What the retention remembers between its runs, to save requests. Pure.
 * Nothing of a table can be deleted until the horizon passes one of its base copies, so most runs skip the table.
 *
 * Invariant: this memory only delays a table's pass and caches objects that never change. What a pass deletes follows from
 * the store alone, so a new or outdated memory is always safe.
 */

const HOUR_MS = 3_600_000;
/** A table gets a pass at least this often. It is longer than a day, so that daily base copies cause no second pass. */
const MAX_SKIP_MS = 25 * HOUR_MS;
/** After a lock has refused a delete, the wait doubles from the first time to the second. */
const LOCKED_WAIT = { initialMs: HOUR_MS, maxMs: 12 * HOUR_MS };

/** What one run knows of a table without a request. */
export interface TableFacts {
  readonly nowMs: number;
  readonly horizonMs: number;
  readonly isArchived: boolean;
  /** The named backups of the table that are kept. */
  readonly moments: readonly { readonly timeMs: number; readonly logKey: string }[];
}

export interface PassResult {
  /** How far the horizon must advance before another pass can delete more. */
  readonly advanceMs: number;
  /** Whether a lock refused to delete something that is older than the retention. */
  readonly isLocked: boolean;
}

export class TableMemory {
  /** `logAfterMs` of base copies, by their folder. */
  readonly logAfterMs = new Map<string, number>();
  /** For the log object of a named backup, the time of each slot's base copy. */
  readonly baseTimes = new Map<string, readonly number[]>();
  #last: (TableFacts & PassResult) | undefined;
  /** Consecutive passes that met a lock. */
  #lockedCount = 0;

  get isLocked(): boolean {
    return this.#lockedCount > 0;
  }

  isDue({ nowMs, horizonMs, isArchived, moments }: TableFacts): boolean {
    const last = this.#last;
    if (last === undefined || last.isArchived !== isArchived) return true;
    const lockedMs = Math.min(LOCKED_WAIT.maxMs, LOCKED_WAIT.initialMs * 2 ** (this.#lockedCount - 1));
    // The clock may have been set back.
    if (Math.abs(nowMs - last.nowMs) >= (this.isLocked ? lockedMs : MAX_SKIP_MS)) return true;
    if (this.isLocked) return false;
    if (horizonMs > last.horizonMs && horizonMs >= last.horizonMs + last.advanceMs) return true;
    // A backup inside the windows keeps nothing of its own, so only the end of an older one frees objects.
    const kept = new Set(moments.map(({ logKey }) => logKey));
    return last.moments.some(({ timeMs, logKey }) => timeMs < last.horizonMs && !kept.has(logKey));
  }

  notePass(facts: TableFacts, result: PassResult): void {
    this.#last = { ...facts, ...result };
    this.#lockedCount = result.isLocked ? this.#lockedCount + 1 : 0;
    keepOnly(this.baseTimes, new Set(facts.moments.map(({ logKey }) => logKey)));
  }
}

export class PruneMemory {
  /** By folder. */
  readonly tables = new Map<string, TableMemory>();
  /** Whether a lock refused to delete an expired named backup in the last run. */
  isBackupLocked = false;

  /** Whether a lock keeps objects that are older than the retention. */
  get isLocked(): boolean {
    return this.isBackupLocked || this.tables.values().some(({ isLocked }) => isLocked);
  }
}

export function keepOnly(cache: Map<string, unknown>, keys: ReadonlySet<string>): void {
  for (const key of cache.keys()) if (!keys.has(key)) cache.delete(key);
}
