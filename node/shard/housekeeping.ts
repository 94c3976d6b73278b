/**
 * Counts a slot's housekeeping log entries: no-ops, removals of expired fields, and evictions. An import uses the counts to
 * detect client writes, and takes every uncounted entry for one. So forgetting to count an entry is safe: it only makes the
 * import refuse (docs/decisions/0068-imports.md#evidence-for-imports).
 *
 * Invariant: within a term, the number of client writes (the last index minus these counts) never falls below its value at the
 * end of an earlier turn.
 */

import { assert } from "../base/assert.ts";
import type { SlotLog } from "../binlog/log-index.ts";
import type { LogCounts } from "../commands/table/command.ts";

type Counts = Omit<LogCounts, "term" | "index">;

const NONE: Counts = { noops: 0, fieldExpiries: 0, evictions: 0 };

/** Consecutive housekeeping entries of one term: those after `indexBefore`, up to `lastIndex`. */
interface Streak {
  readonly term: number;
  readonly indexBefore: number;
  readonly lastIndex: number;
}

export class Housekeeping {
  readonly #log: SlotLog;
  #counts = NONE;
  /** The last turn that counted an entry, and the counts before that turn. */
  #turn = -1;
  #countsBeforeTurn = NONE;
  #streak: Streak | undefined;

  constructor(log: SlotLog) {
    this.#log = log;
  }

  /**
   * Counts all entries after `indexBefore` as `kind`.
   * There may be two, because a consistent table can put a no-op before the caller's entry.
   */
  count(kind: keyof Counts, indexBefore: number): void {
    const { term, index, turn } = this.#log;
    assert(index >= indexBefore, "housekeeping only appends to the log");
    if (index === indexBefore) return;
    if (turn !== this.#turn) this.#countsBeforeTurn = this.#counts;
    this.#turn = turn;
    this.#counts = { ...this.#counts, [kind]: this.#counts[kind] + index - indexBefore };
    this.#streak = { term, indexBefore: this.skipBack(term, indexBefore), lastIndex: index };
  }

  /**
   * Steps back from `index` over consecutive housekeeping entries, and returns the index of the entry before them.
   * Returns `index` if that entry is not known to be housekeeping.
   */
  skipBack(term: number, index: number): number {
    const streak = this.#streak;
    return streak?.term === term && index <= streak.lastIndex ? Math.min(index, streak.indexBefore) : index;
  }

  /** Rolls back the counts of a turn that could not be logged. Otherwise later client writes would be mistaken for housekeeping. */
  undoTurn(): void {
    if (this.#turn !== this.#log.turn) return;
    this.#counts = this.#countsBeforeTurn;
    this.#streak = undefined;
  }

  read(): LogCounts {
    return { term: this.#log.leadTerm, index: this.#log.index, ...this.#counts };
  }
}
