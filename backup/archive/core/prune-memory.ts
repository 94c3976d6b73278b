/**
 * The state that retention keeps between its runs, to save requests. Pure.
 * The "horizon" is the earliest moment that must stay restorable. A table's old objects become deletable only when the horizon
 * moves past a newer base copy, so most runs can skip the table.
 *
 * Invariant: this state affects only when a table is pruned, never what is deleted.
 * It caches only immutable data, so it may safely be empty or outdated.
 */

const HOUR_MS = 3_600_000;
/**
 * The longest time for which retention may skip a table.
 * It is a little over a day, so that it adds no extra pass for a table whose daily base copies already cause one.
 */
const MAX_SKIP_MS = 25 * HOUR_MS;
/** The backoff after a bucket's lock has refused a delete. It doubles from `initialMs` up to `maxMs`. */
const LOCKED_WAIT = { initialMs: HOUR_MS, maxMs: 12 * HOUR_MS };

/** The inputs for deciding whether a table needs pruning. They are known without any request for that table's objects. */
export interface TableFacts {
  readonly nowMs: number;
  readonly horizonMs: number;
  readonly isArchived: boolean;
  /** The named backups of the table that are kept. */
  readonly moments: readonly { readonly timeMs: number; readonly logKey: string }[];
}

export interface PassResult {
  /** How far the retention's cut-off time must advance before more of this table's objects can be deleted. */
  readonly advanceMs: number;
  /** Whether the bucket's object lock prevented the deletion of an expired object. */
  readonly isLocked: boolean;
}

export class TableMemory {
  /** Caches the field `logAfterMs` of each base copy's done.json, keyed by the copy's folder. */
  readonly logAfterMs = new Map<string, number>();
  /** Caches the time of each slot's base copy for a named backup, keyed by the backup's log object. */
  readonly baseTimes = new Map<string, readonly number[]>();
  #last: (TableFacts & PassResult) | undefined;
  /** The number of consecutive passes in which a bucket's lock refused a delete. */
  #lockedCount = 0;

  get isLocked(): boolean {
    return this.#lockedCount > 0;
  }

  isDue({ nowMs, horizonMs, isArchived, moments }: TableFacts): boolean {
    const last = this.#last;
    if (last === undefined || last.isArchived !== isArchived) return true;
    const lockedMs = Math.min(LOCKED_WAIT.maxMs, LOCKED_WAIT.initialMs * 2 ** (this.#lockedCount - 1));
    // Use the absolute difference, because the clock may have been set back.
    if (Math.abs(nowMs - last.nowMs) >= (this.isLocked ? lockedMs : MAX_SKIP_MS)) return true;
    if (this.isLocked) return false;
    if (horizonMs > last.horizonMs && horizonMs >= last.horizonMs + last.advanceMs) return true;
    // Prune again if a named backup older than the retention period was deleted, because its objects can now go.
    // Deleting a newer backup frees nothing, because the windows still need its objects.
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
  /** Keyed by the table's folder. */
  readonly tables = new Map<string, TableMemory>();
  /** Whether the bucket's object lock prevented the last retention run from deleting an expired named backup. */
  isBackupLocked = false;

  /** Whether the bucket's object lock currently prevents the deletion of any expired object. */
  get isLocked(): boolean {
    return this.isBackupLocked || this.tables.values().some(({ isLocked }) => isLocked);
  }
}

export function keepOnly(cache: Map<string, unknown>, keys: ReadonlySet<string>): void {
  for (const key of cache.keys()) if (!keys.has(key)) cache.delete(key);
}
