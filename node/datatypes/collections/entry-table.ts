/**
 * A per-command cache of the entry offsets in an inline collection. After several searches, it also holds a tag (a hash) of each
 * name. A command with many elements then need not scan the record for each one.
 *
 * Invariants
 * 1. `offsets[0..knownCount]` are valid, and count from the first entry.
 * 2. If `hasTags` is set, all entries are known, and `#filter` has a bit set for each tag.
 */

import { MAX_INLINE_COUNT } from "./inline-limits.ts";

const FILTER_WORDS = 128;

export class EntryTable {
  readonly offsets: Uint16Array = new Uint16Array(MAX_INLINE_COUNT + 1);
  readonly tags: Int32Array = new Int32Array(MAX_INLINE_COUNT);
  knownCount = 0;
  hasTags = false;
  searchCount = 0;
  /** Identifies the inline collection whose entry offsets are currently cached here. */
  owner: object | undefined = undefined;
  readonly #filter = new Int32Array(FILTER_WORDS);

  reset(owner: object): void {
    this.owner = owner;
    this.knownCount = 0;
    this.hasTags = false;
    this.searchCount = 0;
  }

  /** Starts keeping a tag (a hash) of each entry's name, to speed up searches. The caller must then call `setTag` for every entry. */
  beginTags(): void {
    this.#filter.fill(0);
    this.hasTags = true;
  }

  setTag(index: number, tag: number): void {
    const word = (tag >>> 5) % FILTER_WORDS;
    this.tags[index] = tag;
    this.#filter[word] = (this.#filter[word] as number) | (1 << tag);
  }

  /** Returns the first position from `from` on that has this tag, or -1. */
  findTag(tag: number, from: number): number {
    if (((this.#filter[(tag >>> 5) % FILTER_WORDS] as number) & (1 << tag)) === 0) return -1;
    const { tags, knownCount } = this;
    for (let i = from; i < knownCount; i++) if (tags[i] === tag) return i;
    return -1;
  }

  /** Updates the offsets after an insertion. If the table has tags, the caller must then set the new entry's tag. */
  noteInserted(index: number, sizeBytes: number): void {
    if (!this.hasTags) {
      this.knownCount = Math.min(this.knownCount, index);
      return;
    }
    const { offsets, knownCount } = this;
    for (let i = knownCount; i >= index; i--) offsets[i + 1] = (offsets[i] as number) + sizeBytes;
    if (index < knownCount) this.tags.copyWithin(index + 1, index, knownCount);
    this.knownCount++;
  }

  noteResized(index: number, addedBytes: number): void {
    const { offsets, knownCount } = this;
    if (addedBytes !== 0)
      for (let i = index + 1; i <= knownCount; i++) offsets[i] = (offsets[i] as number) + addedBytes;
  }

  noteRemoved(from: number, to: number): void {
    const { offsets, knownCount } = this;
    if (to >= knownCount) {
      this.knownCount = Math.min(knownCount, from);
      return;
    }
    const count = to - from;
    const sizeBytes = (offsets[to] as number) - (offsets[from] as number);
    for (let i = to; i <= knownCount; i++) offsets[i - count] = (offsets[i] as number) - sizeBytes;
    if (this.hasTags) this.tags.copyWithin(from, to, knownCount);
    this.knownCount -= count;
  }
}
