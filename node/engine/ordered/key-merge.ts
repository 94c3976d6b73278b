/** Merges sorted sources of index entries. If several sources have the same key, the newest source wins. */

import { compareRanges } from "../../base/bytes/bytes.ts";
import type { View } from "../transaction.ts";

export interface KeySource {
  /** `key`, `type` and `endMs` describe the current entry. */
  readonly key: View;
  readonly type: number;
  readonly endMs: number;
  /** Set by the merge. If two sources have the same key, the source with the higher rank is newer. */
  rank: number;
  /** Moves to the next entry, or to the first entry on the first call. Returns false if there is none. */
  advance(): boolean;
}

export class SourceMerge<Source extends KeySource = KeySource> {
  /** The sources that are not exhausted, sorted so that the source of the next key is at the end. */
  readonly sources: Source[] = [];
  readonly #direction: number;

  /** `sources` must be ordered from oldest to newest. */
  constructor(sources: readonly Source[], isReverse = false) {
    this.#direction = isReverse ? -1 : 1;
    for (const [rank, source] of sources.entries()) {
      source.rank = rank;
      this.#advance(source);
    }
  }

  /**
   * The source whose current key comes next in the merged order. If several sources have that key, it is the newest source.
   * Undefined once all sources are exhausted.
   */
  get first(): Source | undefined {
    return this.sources[this.sources.length - 1];
  }

  /** Advances all sources past the key of `first`. Returns how many sources had that key. */
  skip(): number {
    const { sources } = this;
    const first = sources.pop() as Source;
    let count = 1;
    for (; sources.length > 0 && haveSameKey(sources[sources.length - 1] as Source, first); count++) {
      this.#advance(sources.pop() as Source);
    }
    this.#advance(first);
    return count;
  }

  /** Advances a source that is not in `sources`, and inserts it in order unless it is exhausted. */
  #advance(source: Source): void {
    if (!source.advance()) return;
    const { sources } = this;
    let low = 0;
    for (let high = sources.length; low < high;) {
      const middle = (low + high) >>> 1;
      const other = sources[middle] as Source;
      if ((this.#direction * compareKeys(source.key, other.key) || other.rank - source.rank) < 0) low = middle + 1;
      else high = middle;
    }
    for (let at = sources.push(source) - 1; at > low; at--) sources[at] = sources[at - 1] as Source;
    sources[low] = source;
  }
}

export function compareKeys(one: View, other: View): number {
  return compareRanges(one.buf, one.start, one.end, other.buf, other.start, other.end);
}

/** Whether two sources are at the same key. It compares backwards, because adjacent keys usually differ near their end. */
function haveSameKey({ key: one }: KeySource, { key: other }: KeySource): boolean {
  const length = one.end - one.start;
  if (length !== other.end - other.start) return false;
  for (let i = length - 1; i >= 0; i--) if (one.buf[one.start + i] !== other.buf[other.start + i]) return false;
  return true;
}
