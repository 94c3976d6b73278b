/**
 * Counts the pops that are blocked on each key, and records where pops such as BLMOVE will put their elements.
 * reserved-keys.ts uses this to find the writes that can cause an offer. Keys are given by their names (`nameOf`).
 */

import type { TableId } from "../../meta/ids.ts";

type Counts = Map<string, number>;

export class AwaitedKeys {
  /** The number of pops that are blocked on each key. */
  readonly #popCounts: Counts = new Map();
  /** For each destination, the number of blocked moves from each source. */
  readonly #sources = new Map<string, Counts>();

  /** Counts a pop that is blocked on `sources`. `change` is 1 when it blocks, and -1 when it ends. */
  count(table: TableId, { sources, destination }: PopKeys, change: 1 | -1): void {
    for (const source of sources) addCount(this.#popCounts, `${table}/${source}`, change);
    if (destination === undefined) return;
    const id = `${table}/${destination}`;
    const counts = this.#sources.getOrInsertComputed(id, () => new Map());
    for (const source of sources) addCount(counts, source, change);
    if (counts.size === 0) this.#sources.delete(id);
  }

  has(table: TableId, name: string): boolean {
    return this.#popCounts.has(`${table}/${name}`);
  }

  /** Returns these keys, and all keys from which blocked moves would carry an element to one of them, also in several moves. */
  withSources(table: TableId, names: Iterable<string>): Set<string> {
    const found = new Set(names);
    // The iteration also visits the names that it adds.
    for (const name of found)
      for (const source of this.#sources.get(`${table}/${name}`)?.keys() ?? []) found.add(source);
    return found;
  }
}

export interface PopKeys {
  readonly sources: readonly string[];
  readonly destination: string | undefined;
}

function addCount(counts: Counts, name: string, change: number): void {
  const count = (counts.get(name) ?? 0) + change;
  if (count === 0) counts.delete(name);
  else counts.set(name, count);
}
