/** Merges sorted sources of index entries. Where several have a key, the latest source counts. */

import { compareRanges } from "../../base/bytes/bytes.ts";
import type { View } from "../transaction.ts";

export interface KeySource {
  /** These three describe the present entry. */
  readonly key: View;
  readonly type: number;
  readonly endMs: number;
  /** Set by the merge. Of two sources at one key, the higher rank has the later state. */
  rank: number;
  /** Moves to the first entry, or to the next. False at the end. */
  advance(): boolean;
}

export class SourceMerge<Source extends KeySource = KeySource> {
  /** The sources that have an entry. The one that comes first is last. */
  readonly sources: Source[] = [];
  readonly #direction: number;

  /** @param sources the oldest first. */
  constructor(sources: readonly Source[], isReverse = false) {
    this.#direction = isReverse ? -1 : 1;
    for (const [rank, source] of sources.entries()) {
      source.rank = rank;
      this.#advance(source);
    }
  }

  /** The latest source of the first key that is left. */
  get first(): Source | undefined {
    return this.sources[this.sources.length - 1];
  }

  /** Moves every source past that key. Returns how many had it. */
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

  /** Moves a source that was taken out, and puts it back in its place unless it has ended. */
  #advance(source: Source): void {
    if (!source.advance()) return;
    const { sources } = this;
    let low = 0;
    for (let high = sources.length; low < high; ) {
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

/** From the end, where neighbouring keys differ. */
function haveSameKey({ key: one }: KeySource, { key: other }: KeySource): boolean {
  const length = one.end - one.start;
  if (length !== other.end - other.start) return false;
  for (let i = length - 1; i >= 0; i--) if (one.buf[one.start + i] !== other.buf[other.start + i]) return false;
  return true;
}
