/**
 * Iterates over a range of one generation, and joins each long record's head and body into one entry.
 * Heads and bodies sort in the same order, so two parallel iterators find all pairs.
 */

import { EntryView } from "../../base/bytes/entry-view.ts";
import { bodyKey, bodyRange, isRecordKey, withoutBodies } from "../format/key-codec.ts";
import type { Store, StoreEntry, StoreIterator, StoreRange, StoreSnapshot } from "../store/store.ts";
import { isHead, joinRecord, lostBody } from "./head.ts";

const READ_BODIES = 256;
const READ_BODY_BYTES = 256 * 1024;

/** The two modes of a WholeIterator. They differ in how they treat a long record that lacks its head or its body. */
export type WholeRead =
  /** Reads a snapshot of a live generation. A head without its body counts as damage. */
  | { readonly snapshot: StoreSnapshot; readonly onDamage: (error: unknown) => void }
  /**
   * Tolerates long records that lack their head or body, as after an interrupted snapshot transfer.
   * A head without a body is returned unchanged. For a body without a head, `onLoneBody` is called.
   * That call happens before the iterator returns any entry at or after the key of the missing head.
   */
  | { readonly snapshot?: undefined; readonly onLoneBody: (key: Buffer) => void };

export class WholeIterator implements StoreIterator {
  readonly #how: WholeRead;
  readonly #entries: StoreIterator;
  readonly #bodies: StoreIterator;
  /** The read-ahead buffers of the two iterators. They are in reverse key order, so that `pop` returns the next entry. */
  #entriesAhead: StoreEntry[] = [];
  #bodiesAhead: StoreEntry[] = [];
  #hasMoreBodies = true;

  constructor(store: Store, range: Omit<StoreRange, "limit">, how: WholeRead) {
    this.#how = how;
    this.#entries = store.iterate(withoutBodies(range), how.snapshot);
    this.#bodies = store.iterate(bodyRange(range), how.snapshot);
  }

  async next(count: number, maxBytes = Number.POSITIVE_INFINITY): Promise<readonly StoreEntry[]> {
    const found: StoreEntry[] = [];
    for (let sizeBytes = 0; found.length < count && sizeBytes < maxBytes;) {
      if (this.#entriesAhead.length === 0) {
        this.#entriesAhead = (await this.#entries.next(count - found.length, maxBytes - sizeBytes)).toReversed();
      }
      let entry = this.#entriesAhead.pop();
      if (entry === undefined) break;
      if (hasHead(entry)) entry = this.#join(entry, await this.#takeBody(bodyKey(entry.key)));
      found.push(entry);
      sizeBytes += entry instanceof EntryView ? entry.valueEnd - entry.valueStart : entry.value.length;
    }
    if (this.#how.snapshot === undefined) {
      const last = found.at(-1);
      const lone = await this.#takeBody(last && bodyKey(last.key));
      if (lone !== undefined) this.#how.onLoneBody(lone.key);
    }
    return found;
  }

  async close(): Promise<void> {
    await Promise.all([this.#entries.close(), this.#bodies.close()]);
  }

  #join(head: StoreEntry, body: StoreEntry | undefined): StoreEntry {
    const value = joinRecord(head.value, body?.value);
    if (value !== undefined) return { key: head.key, value };
    if (this.#how.snapshot === undefined) return head;
    const error = lostBody(head.key);
    this.#how.onDamage(error);
    throw error;
  }

  /** Skips the bodies before `key`, and returns the body at `key` if it exists. An undefined `key` skips all remaining bodies. */
  async #takeBody(key: Buffer | undefined): Promise<StoreEntry | undefined> {
    while (this.#hasMoreBodies) {
      const body = this.#bodiesAhead.at(-1);
      if (body === undefined) {
        this.#bodiesAhead = (await this.#bodies.next(READ_BODIES, READ_BODY_BYTES)).toReversed();
        this.#hasMoreBodies = this.#bodiesAhead.length > 0;
        continue;
      }
      const order = key === undefined ? -1 : body.key.compare(key);
      if (order > 0) break;
      this.#bodiesAhead.pop();
      if (order === 0) return body;
      if (this.#how.snapshot === undefined) this.#how.onLoneBody(body.key);
    }
    return undefined;
  }
}

function hasHead(entry: StoreEntry): boolean {
  if (!(entry instanceof EntryView)) return isRecordKey(entry.key) && isHead(entry.value, 0);
  return isRecordKey(entry.buf, entry.keyStart) && isHead(entry.buf, entry.valueStart);
}
