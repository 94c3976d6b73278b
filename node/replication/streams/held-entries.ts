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

/**
 * A stream's queue of entries that wait for the rest of a transaction.
 * Flow control bounds the queue, because entries are acknowledged only after they are appended.
 */
export class HeldEntries {
  /** The first held entry, once `takePlain` has found that it belongs to a group. */
  head: HeldHead | undefined;
  /** When `head` was set, in monotonic ms. */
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

  /** Holds the entries if they must wait for a group. Returns false if the caller can append them at once. */
  hold(entries: readonly Buffer[]): boolean {
    if (this.isEmpty && !entries.some(isOfGroup)) return false;
    this.#entries = [...this.#entries.slice(this.#first), ...entries];
    this.#first = 0;
    return true;
  }

  /** Removes and returns the held entries that precede the first entry of a group. */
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

/**
 * Whether the entry is part of a multi-slot transaction, and must wait for the other parts.
 * Returns false for a truncated entry, so that the log rejects it. Also returns false for a noop, whose link to another slot
 * matters only in elections.
 */
function isOfGroup(body: Buffer): boolean {
  return isGrouped(body) && body[0] !== KIND_NOOP && body.length >= ENTRY_HEADER_BYTES + GROUP_LINK_BYTES;
}
