/**
 * The inline form of a sorted set: the number of members, then the entries, sorted by (score, member).
 * An entry is an 8-byte score, the member's length as a varint, and the member.
 * Worked example: {"a": 1} is `01 bf f0 00 00 00 00 00 00 01 61`.
 */

import { compareRanges } from "../../base/bytes/bytes.ts";
import { InlineEntries } from "../collections/inline-entries.ts";
import { readScore, SCORE_BYTES, writeScore } from "./score.ts";

export class InlineZset extends InlineEntries {
  constructor() {
    super({ prefixBytes: SCORE_BYTES });
  }

  /** The score of the current entry. */
  score(): number {
    return readScore(this.buf, this.entryStart);
  }

  /** Returns the number of entries before (score, member), including an equal one if `isAfterEqual`. */
  rankOf(score: number, member: Buffer, range: { start: number; end: number; isAfterEqual: boolean }): number {
    const { start, end, isAfterEqual } = range;
    let low = 0;
    let high = this.count;
    // Probe the last entry first, because scores are often timestamps and a new member then belongs at the end.
    for (let middle = high - 1; low < high; middle = (low + high) >>> 1) {
      const other = readScore(this.buf, this.offsetOf(middle));
      let isBefore = other < score;
      if (other === score) {
        this.at(middle);
        const order = compareRanges(this.buf, this.nameStart, this.nameEnd, member, start, end);
        isBefore = order < 0 || (order === 0 && isAfterEqual);
      }
      if (isBefore) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Returns the number of entries with a lower score, or also an equal one if `isAfterEqual`. */
  rankOfScore(score: number, isAfterEqual: boolean): number {
    let low = 0;
    let high = this.count;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const other = readScore(this.buf, this.offsetOf(middle));
      if (other < score || (other === score && isAfterEqual)) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Positions the cursor so that `previous` moves to the entry at `index - 1`. */
  seekBack(index: number): void {
    this.index = Math.min(index, this.count);
  }

  /** Goes to the entry before the current one. Returns false at the beginning. */
  previous(): boolean {
    if (this.index <= 0) return false;
    this.at(this.index - 1);
    return true;
  }

  /** Adds a member for which `find` has just returned false. Returns false and changes nothing if it does not fit. */
  insert(score: number, member: Buffer, start: number, end: number): boolean {
    if (!this.fitsEntry(end - start)) return false;
    this.#insertInOrder(score, member, start, end);
    return true;
  }

  /** Adds a member that sorts after all others. Returns false and changes nothing if it does not fit. */
  append(score: number, member: Buffer, start: number, end: number): boolean {
    if (!this.fitsEntry(end - start)) return false;
    this.insertEntry(this.count, member, start, end);
    writeScore(this.buf, this.entryStart, score);
    return true;
  }

  /** Changes the score of the member that `find` has just found. */
  update(score: number, member: Buffer, start: number, end: number): void {
    this.remove();
    this.#insertInOrder(score, member, start, end);
  }

  #insertInOrder(score: number, member: Buffer, start: number, end: number): void {
    this.insertEntry(this.rankOf(score, member, { start, end, isAfterEqual: false }), member, start, end);
    writeScore(this.buf, this.entryStart, score);
  }
}
