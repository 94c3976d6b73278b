/**
 * The catalogs of tables as a node knows them that cannot read slot 0 itself. A change of functions is answered only after all
 * living nodes have dropped their copies. A node that was not reached has an old one for at most MAX_AGE_MS.
 */

import type { Clock } from "../base/clock.ts";
import type { Catalog } from "./catalog.ts";

const MAX_AGE_MS = 5_000;

interface Copy {
  catalog: Catalog | undefined;
  readonly askedMs: number;
  /** Resolves with the error, if there is one. */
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

  /** @param takesOld for a call that has already waited for this copy. */
  find(table: number, takesOld = false): Catalog | undefined {
    const copy = this.#copies.get(table);
    return copy && (takesOld || this.#clock.monotonicMs() - copy.askedMs < MAX_AGE_MS) ? copy.catalog : undefined;
  }

  /** Asks the leader of slot 0, unless that is under way. `find` may still give nothing afterwards. */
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

  /** Also what is being fetched is not kept, since it may have been read before the change. */
  keepTables(isKept: (table: number) => boolean): void {
    for (const table of this.#copies.keys()) if (!isKept(table)) this.#copies.delete(table);
  }
}
