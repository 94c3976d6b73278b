/**
 * The inline form of a set: the members, each preceded by its length as a varint, ordered by (hash, member).
 * The hash is keyed with the table's hash key, so the order is the same on every replica, and the same as in the tree form.
 * `EntryTable` uses the same hashes to speed up searches.
 */

import { compareRanges } from "../../base/bytes/bytes.ts";
import { type HashKey, hash32 } from "../../base/bytes/hash.ts";
import { InlineEntries } from "./inline-entries.ts";

export class InlineSet extends InlineEntries {
  /** The table's hash key. `RedisSet` sets it before any search. */
  hashKey: HashKey = { k0: 0, k1: 0 };

  /** Adds a member for which `find` has just returned false. Returns false and changes nothing if it does not fit. */
  insert(member: Buffer, start: number, end: number): boolean {
    if (!this.fitsEntry(end - start)) return false;
    this.insertEntry(this.#positionFor(member, start, end), member, start, end);
    return true;
  }

  /** Adds a member that sorts after all others. Returns false and changes nothing if it does not fit. */
  append(member: Buffer, start: number, end: number): boolean {
    if (!this.fitsEntry(end - start)) return false;
    this.insertEntry(this.count, member, start, end);
    return true;
  }

  protected override tagOf(member: Buffer, start: number, end: number): number {
    return hash32(this.hashKey, member, start, end) | 0;
  }

  #positionFor(member: Buffer, start: number, end: number): number {
    const { hasTags, tags } = this.ownTable();
    const hash = (hasTags ? this.searchedTag : this.tagOf(member, start, end)) >>> 0;
    let low = 0;
    let high = this.count;
    let lowHash = 0;
    let highHash = 2 ** 32;
    while (low < high) {
      // Hashes are spread evenly, so interpolation search needs about three probes where binary search needs eight.
      const middle = low + Math.floor(((high - low) * (hash - lowHash)) / (highHash - lowHash + 1));
      const other = (hasTags ? (tags[middle] as number) : this.#tagAt(middle)) >>> 0;
      if (other === hash) this.at(middle);
      if ((other - hash || compareRanges(this.buf, this.nameStart, this.nameEnd, member, start, end)) < 0) {
        low = middle + 1;
        lowHash = other;
      } else {
        high = middle;
        highHash = other;
      }
    }
    return low;
  }

  #tagAt(index: number): number {
    this.at(index);
    return this.tagOf(this.buf, this.nameStart, this.nameEnd);
  }
}
