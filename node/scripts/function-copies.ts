/**
 * Caches each table's function libraries (its catalog) on this node.
 * They are stored in slot 0, which an FCALL in another slot may be unable to read.
 * A change such as FUNCTION LOAD is acknowledged only after all live nodes have dropped their cached copies.
 * An unreachable node can use its stale copy for at most MAX_AGE_MS.
 */

import type { Clock } from "../base/clock.ts";
import type { Catalog } from "./catalog.ts";

const MAX_AGE_MS = 5_000;

interface Copy {
  catalog: Catalog | undefined;
  readonly askedMs: number;
  /** Resolves when the fetch ends: to undefined on success, or to an error text. */
  readonly fetched: Promise<string | undefined>;
}

export class FunctionCopies {
  readonly #clock: Clock;
  readonly #fetch: (table: number) => Promise<Catalog | string>;
  readonly #copies = new Map<number, Copy>();

  constructor(clock: Clock, fetch: (table: number) => Promise<Catalog | string>) {
    this.#clock = clock;
    this.#fetch = fetch;
  }

  /**
   * Returns the table's cached function catalog, or undefined if there is none or it is older than MAX_AGE_MS.
   * @param takesOld ignores the age. A call that has already waited for a fetch sets this,
   * so that a slow fetch is not repeated forever.
   */
  find(table: number, takesOld = false): Catalog | undefined {
    const copy = this.#copies.get(table);
    return copy && (takesOld || this.#clock.monotonicMs() - copy.askedMs < MAX_AGE_MS) ? copy.catalog : undefined;
  }

  /**
   * Fetches the table's function catalog from the leader of slot 0, or joins the fetch in flight.
   * Resolves to an error text on failure.
   * `find` can miss even after a success, if a change of the functions has invalidated the cache meanwhile.
   */
  refresh(table: number): Promise<string | undefined> {
    const asked = this.#copies.get(table);
    if (asked !== undefined && asked.catalog === undefined) return asked.fetched;
    const fetched = this.#fetch(table).then((found) => {
      if (typeof found !== "string") copy.catalog = found;
      else if (this.#copies.get(table) === copy) this.#copies.delete(table);
      return typeof found === "string" ? found : undefined;
    });
    const copy: Copy = { catalog: undefined, askedMs: this.#clock.monotonicMs(), fetched };
    this.#copies.set(table, copy);
    return fetched;
  }

  /**
   * Drops the cached catalog of each table for which `isKept` returns false.
   * The result of a fetch in flight for such a table is discarded too, because it may be outdated.
   */
  keepTables(isKept: (table: number) => boolean): void {
    for (const table of this.#copies.keys()) if (!isKept(table)) this.#copies.delete(table);
  }
}
