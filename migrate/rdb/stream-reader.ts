/** Reads a stream from an RDB file (docs/formats/dump.md) in bounded memory. Damage is thrown as RefusedPayload or DamagedFile. */

import { findFirst } from "../../node/base/find-first.ts";
import { refuseUnless } from "../../node/datatypes/dump/rdb-reader.ts";
import { RAW_ID_BYTES, readStreamNode } from "../../node/datatypes/dump/rdb-stream-reader.ts";
import { makeId, type StreamId } from "../../node/datatypes/stream/id.ts";
import type { Claim, SourceEntry, SourceGroup, SourceStream } from "../../operator/redis/writer/stream-builder.ts";
import { createReader, FileCursor } from "./file-cursor.ts";
import { TIME_BYTES } from "./value-layouts.ts";

const MAX_INDEX_ENTRIES = 65_536;
const MIN_INDEX_STRIDE = 16;
const PENDING_WINDOW_BYTES = 4096;
const NO_CONSUMER = Buffer.alloc(0);

/**
 * @param cursor must be at the start of the value. The returned stream's iterators keep using it.
 * @param version the stream's encoding, from 1 to 5.
 */
export function readFileStream(cursor: FileCursor, version: number): SourceStream {
  const start = cursor.offset;
  for (let stringsLeft = 2 * cursor.length(); stringsLeft > 0; stringsLeft--) cursor.skipString();
  cursor.skipLengths(1);
  const lastId = readId(cursor);
  if (version > 1) readId(cursor);
  const counters = version > 1 ? { maxDeletedId: readId(cursor), entriesAdded: cursor.exact() } : undefined;
  const groups: SourceGroup[] = [];
  for (let groupsLeft = cursor.length(); groupsLeft > 0; groupsLeft--) groups.push(readGroup(cursor, version));
  if (version >= 4) cursor.skipLengths(2);
  const hasProducers = version >= 4 && cursor.length() > 0;
  return { isLive: false, lastId, counters, hasProducers, groups, entries: () => [readEntries(cursor, start)] };
}

function* readEntries(cursor: FileCursor, offset: number): Generator<SourceEntry> {
  cursor.offset = offset;
  for (let nodesLeft = cursor.length(); nodesLeft > 0; nodesLeft--) {
    const start = cursor.offset;
    cursor.skipString();
    cursor.skipString();
    yield* readStreamNode(createReader(cursor.since(start)));
  }
}

/** Reads a consumer group, and moves `cursor` past it. */
function readGroup(cursor: FileCursor, version: number): SourceGroup {
  const name = cursor.string();
  const lastId = readId(cursor);
  const entriesRead = version === 1 ? -1n : BigInt.asIntN(64, cursor.exact());
  const pendingStart = cursor.offset;
  let unownedCount = 0;
  for (const _ of readPendingIds(cursor)) unownedCount++;
  const ownersStart = cursor.offset;
  /**
   * Yields each owner of pending entries, and leaves the cursor at that owner's list of ids.
   * The owners are the group's consumers, followed by NO_CONSUMER for the entries that XNACK has released.
   */
  function* readOwners(): Generator<{ readonly consumer: Buffer; readonly count: number }> {
    cursor.offset = ownersStart;
    for (let left = cursor.length(); left > (version >= 5 ? -1 : 0); left--) {
      const consumer = left === 0 ? NO_CONSUMER : cursor.string();
      if (left > 0) cursor.skip((version >= 3 ? 2 : 1) * TIME_BYTES);
      const count = cursor.length();
      const idsStart = cursor.offset;
      yield { consumer, count };
      cursor.offset = idsStart;
      cursor.skip(count * RAW_ID_BYTES);
    }
  }
  function* readClaims(): Generator<Claim> {
    cursor.offset = pendingStart;
    const index = new PendingIndex(cursor);
    for (const { consumer, count } of readOwners()) {
      const isReleased = consumer === NO_CONSUMER;
      for (let left = count; left > 0; left--) yield { ...index.find(cursor.rawId()), consumer, isReleased };
    }
  }
  for (const { count } of readOwners()) unownedCount -= count;
  refuseUnless(unownedCount === 0);
  const readNames = () => readOwners().map(({ consumer }) => consumer);
  return {
    name,
    lastId,
    entriesRead: () => entriesRead,
    pendingIds: () => [
      readPendingIds(
        new FileCursor(cursor.file, pendingStart, Math.min(ownersStart - pendingStart, PENDING_WINDOW_BYTES)),
      ),
    ],
    consumers: () => [readNames().filter((consumer) => consumer !== NO_CONSUMER)],
    claims: () => [readClaims()],
  };
}

function* readPendingIds(cursor: FileCursor): Generator<StreamId> {
  for (let left = cursor.length(); left > 0; left--) {
    const id = cursor.rawId();
    cursor.skip(TIME_BYTES);
    cursor.skipLengths(1);
    yield id;
  }
}

/**
 * Finds a pending entry's delivery time and count in the RDB file, by the entry's id.
 * The file stores these in one list for the whole group, sorted by id. Under each consumer, it repeats only the ids.
 * To save memory, this index keeps the offset of every n-th entry of the group's list, and scans from there.
 */
class PendingIndex {
  readonly #cursor: FileCursor;
  readonly #end: number;
  readonly #marks: { readonly id: bigint; readonly offset: number }[] = [];

  /** Indexes the list of pending entries at `cursor`, and moves `cursor` past it. */
  constructor(cursor: FileCursor) {
    const count = cursor.length();
    const stride = Math.max(MIN_INDEX_STRIDE, Math.ceil(count / MAX_INDEX_ENTRIES));
    for (let index = 0; index < count; index++) {
      const { offset } = cursor;
      const id = cursor.rawId();
      if (index % stride === 0) this.#marks.push({ id, offset });
      cursor.skip(TIME_BYTES);
      cursor.length();
    }
    this.#end = cursor.offset;
    this.#cursor = new FileCursor(cursor.file, this.#end, PENDING_WINDOW_BYTES);
  }

  /** Returns the delivery time and count of the pending entry with this id. @throws RefusedPayload if there is no such entry. */
  find(id: StreamId): Omit<Claim, "consumer"> {
    const cursor = this.#cursor;
    cursor.offset = this.#marks[this.#countMarksUpTo(id) - 1]?.offset ?? this.#end;
    for (;;) {
      refuseUnless(cursor.offset < this.#end);
      const [found, deliveredMs, deliveryCount] = [cursor.rawId(), cursor.i64(), cursor.exact()];
      if (found === id) return { id, delivery: ["TIME", String(deliveredMs)], deliveryCount };
      refuseUnless(found < id);
    }
  }

  #countMarksUpTo(id: bigint): number {
    return findFirst(0, this.#marks.length, (at) => (this.#marks[at]?.id as bigint) > id);
  }
}

function readId(cursor: FileCursor): StreamId {
  return makeId(cursor.exact(), cursor.exact());
}
