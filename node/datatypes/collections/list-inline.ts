/**
 * The inline form of a list: the number of elements, then each element, preceded by its length as a varint.
 * Worked example: ["a", "", "bc"] is `03 01 61 00 02 62 63`.
 */

import { InlineEntries } from "./inline-entries.ts";

export class InlineList extends InlineEntries {
  /** Inserts an element at `position`, which may equal `count`. Returns false and changes nothing if it does not fit. */
  insert(position: number, buf: Buffer, start: number, end: number): boolean {
    if (!this.fitsEntry(end - start)) return false;
    this.insertEntry(position, buf, start, end);
    return true;
  }

  /** Replaces the element at `position`. Returns false and changes nothing if the new one does not fit. */
  set(position: number, buf: Buffer, start: number, end: number): boolean {
    this.at(position);
    return this.replaceRest(this.entryStart, buf, start, end);
  }
}
