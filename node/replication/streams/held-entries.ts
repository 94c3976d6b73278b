/** Entries that a follower's stream has received and not appended, because the first of them waits for its group. */

import { assert } from "../../base/assert.ts";
import type { Clock } from "../../base/clock.ts";
import { ENTRY_HEADER_BYTES, EntryHeader, KIND_NOOP, readHeaderOf } from "../../binlog/entry.ts";
import { GROUP_LINK_BYTES, type GroupLink, isGrouped, readGroupLink } from "../../binlog/group-link.ts";

export interface HeldHead {
  readonly term: number;
  readonly index: number;
  readonly next: GroupLink;
}

const header = new EntryHeader();
const NONE: readonly Buffer[] = [];

/** The stream's window bounds what is held, since nothing of it is acknowledged. */
export class HeldEntries {
  /** The first entry, once `takePlain` has found it to be of a group. */
  head: HeldHead | undefined;
  /** Since when that is so, monotonic ms. */
  sinceMs = 0;
  readonly #clock: Clock;
  #entries: Buffer[] = [];
  #first = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isEmpty(): boolean {
    return this.#first === this.#entries.length;
  }

  /** False where the entries can be appended at once. */
  hold(entries: readonly Buffer[]): boolean {
    if (this.isEmpty && !entries.some(isOfGroup)) return false;
    this.#entries = [...this.#entries.slice(this.#first), ...entries];
    this.#first = 0;
    return true;
  }

  /** Takes those before the first entry of a group. */
  takePlain(): readonly Buffer[] {
    if (this.head !== undefined || this.isEmpty) return NONE;
    const entries = this.#entries;
    const from = this.#first;
    while (!this.isEmpty && !isOfGroup(entries[this.#first] as Buffer)) this.#first++;
    const plain = entries.slice(from, this.#first);
    const body = entries[this.#first];
    if (body === undefined) this.clear();
    else {
      readHeaderOf(body, header);
      this.head = { term: header.term, index: header.index, next: readGroupLink(body) };
      this.sinceMs = this.#clock.monotonicMs();
    }
    return plain;
  }

  takeHead(): readonly Buffer[] {
    assert(this.head !== undefined, "only the first entry of a group is taken alone");
    const taken = this.#entries.slice(this.#first, ++this.#first);
    this.head = undefined;
    if (this.isEmpty) this.clear();
    return taken;
  }

  clear(): void {
    this.head = undefined;
    this.#entries = [];
    this.#first = 0;
  }
}

/** One that is too short is left to the log, which refuses it. The link of a noop matters only in elections. */
function isOfGroup(body: Buffer): boolean {
  return isGrouped(body) && body[0] !== KIND_NOOP && body.length >= ENTRY_HEADER_BYTES + GROUP_LINK_BYTES;
}
