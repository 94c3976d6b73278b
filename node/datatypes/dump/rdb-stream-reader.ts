/**
 * Reads a stream from a payload of Redis's DUMP, in any of its five encoding versions (docs/formats/dump.md).
 * It validates the whole stream, more strictly than Redis does: ids must ascend, and the stated counts must match the entries.
 */

import { viewOf } from "../../base/bytes/bytes.ts";
import { RDB_TYPE } from "../../base/bytes/rdb-payload.ts";
import { findFirst } from "../../base/find-first.ts";
import { isPauseDue, type Steps } from "../../base/steps.ts";
import { ByteRange } from "../collections/collection.ts";
import type { ConsumerContents, EntryContents, GroupContents, StreamContents } from "../stream/contents.ts";
import { Listpack } from "./rdb-packs.ts";
import { type RdbReader, refuseUnless } from "./rdb-reader.ts";

/** Maps each RDB type for streams to its encoding version. */
export const STREAM_VERSIONS: Readonly<Record<number, number>> = {
  [RDB_TYPE.stream1]: 1,
  [RDB_TYPE.stream2]: 2,
  [RDB_TYPE.stream3]: 3,
  [RDB_TYPE.stream4]: 4,
  [RDB_TYPE.stream5]: 5,
};

export const RAW_ID_BYTES = 16;
/** The flag of an entry whose field names are those in the header of its listpack node. */
export const SAME_FIELDS = 2;
const DELETED = 1;
/** The estimated memory for one field, group, consumer or pending entry as a JavaScript object. */
const OBJECT_BYTES = 128;

/** Reads the stream at the reader's position. Each iteration of the result's `entries` parses them again. @throws RefusedPayload */
export function readRdbStream(reader: RdbReader, version: number): Steps<StreamContents> {
  return new StreamReader(reader, version).read();
}

class StreamReader {
  readonly #reader: RdbReader;
  readonly #version: number;
  #sizeBytes = 0;

  constructor(reader: RdbReader, version: number) {
    this.#reader = reader;
    this.#version = version;
  }

  *read(): Steps<StreamContents> {
    const reader = this.#reader;
    const front = reader.fork();
    let length = 0;
    let topId = 0n;
    for (const { id, fields } of readEntries(reader)) {
      refuseUnless(id > topId && fields.length > 0);
      topId = id;
      length++;
      this.#count(fields.reduce((sum, field) => sum + 1 + field.length, RAW_ID_BYTES));
      if (isPauseDue()) yield;
    }
    refuseUnless(reader.length() === length);
    const lastId = this.#id();
    refuseUnless(lastId >= topId);
    const history =
      this.#version === 1
        ? { firstId: 0n, maxDeletedId: 0n, entriesAdded: BigInt(length) }
        : { firstId: this.#id(), maxDeletedId: this.#id(), entriesAdded: reader.exact() };
    const groups = this.#list(() => this.#group());
    refuseUnless(areDistinct(groups));
    if (this.#version >= 4) this.#passProducers();
    return { entries: { [Symbol.iterator]: () => readEntries(front.fork()) }, length, lastId, ...history, groups };
  }

  #group(): GroupContents {
    const reader = this.#reader;
    const name = this.#name();
    const lastId = this.#id();
    const entriesRead = this.#version === 1 ? undefined : BigInt.asIntN(64, reader.exact());
    const pending = this.#list(() => ({
      id: this.#rawId(),
      deliveredMs: Number(reader.signed(8)),
      deliveryCount: reader.exact(),
      consumerIndex: -1,
    }));
    pending.sort((one, other) => (one.id < other.id ? -1 : 1));
    const consumers = this.#list((index): ConsumerContents => {
      const consumer = { name: this.#name(), seenMs: Number(reader.signed(8)) };
      // From encoding version 3 (Redis 7.2) on, a consumer also has an active time: when it last received an entry.
      const active = this.#version >= 3 ? { activeMs: Number(reader.signed(8)) } : {};
      for (let left = reader.length(); left > 0; left--) {
        const entry = findById(pending, this.#rawId());
        refuseUnless(entry?.consumerIndex === -1);
        entry.consumerIndex = index;
      }
      return { ...consumer, ...active };
    });
    // Refuse the payload if it has pending entries that Redis's XNACK has released. Our stream format cannot represent them.
    if (this.#version >= 5) refuseUnless(reader.length() === 0);
    refuseUnless(areDistinct(consumers) && pending.every(({ consumerIndex }) => consumerIndex >= 0));
    return { name, lastId, entriesRead, pending, consumers };
  }

  /**
   * Skips the section for Redis's idempotent producers: two settings, a list of producers, and two counters.
   * Producers are not supported, so the payload is refused if it has any. Without them, the settings and counters have no effect.
   */
  #passProducers(): void {
    const reader = this.#reader;
    reader.length();
    reader.length();
    refuseUnless(reader.length() === 0);
    reader.length();
    reader.length();
  }

  #list<Item>(read: (index: number) => Item): Item[] {
    const items: Item[] = [];
    for (let left = this.#reader.length(); left > 0; left--) {
      items.push(read(items.length));
      this.#count(OBJECT_BYTES);
    }
    return items;
  }

  #name(): Buffer {
    const name = viewOf(this.#reader.string());
    this.#count(name.length);
    return name;
  }

  #id(): bigint {
    return (this.#reader.exact() << 64n) | this.#reader.exact();
  }

  #rawId(): bigint {
    const { buf } = this.#reader;
    const at = this.#reader.skip(RAW_ID_BYTES);
    return (buf.readBigUInt64BE(at) << 64n) | buf.readBigUInt64BE(at + 8);
  }

  #count(sizeBytes: number): void {
    this.#sizeBytes += sizeBytes;
    this.#reader.admit(this.#sizeBytes);
  }
}

function areDistinct(named: readonly { readonly name: Buffer }[]): boolean {
  const names = named.map(({ name }) => name).sort(Buffer.compare);
  return names.every((name, index) => !names[index + 1]?.equals(name));
}

function findById<Item extends { readonly id: bigint }>(sorted: readonly Item[], id: bigint): Item | undefined {
  const item = sorted[findFirst(0, sorted.length, (at) => (sorted[at] as Item).id >= id)];
  return item?.id === id ? item : undefined;
}

function* readEntries(reader: RdbReader): Generator<EntryContents> {
  for (let left = reader.length(); left > 0; left--) yield* readStreamNode(reader);
}

/** Yields the entries of the next listpack node, except those marked as deleted. @throws RefusedPayload */
export function* readStreamNode(reader: RdbReader): Generator<EntryContents> {
  const baseId = viewOf(reader.string());
  refuseUnless(baseId.length === RAW_ID_BYTES);
  const pack = new Listpack(reader.string());
  const range = new ByteRange();
  const takeCount = () => {
    const count = Number(pack.integer());
    refuseUnless(count >= 0);
    return count;
  };
  const takeStrings = (count: number) => {
    const strings: Buffer[] = [];
    while (strings.length < count) {
      refuseUnless(pack.next(range));
      reader.admit(strings.push(viewOf(range)) * OBJECT_BYTES);
    }
    return strings;
  };
  const takeIdPart = (at: number) => BigInt.asUintN(64, baseId.readBigUInt64BE(at) + BigInt(pack.integer()));

  let liveCount = takeCount();
  let left = liveCount + takeCount();
  const names = takeStrings(takeCount());
  refuseUnless(takeCount() === 0);
  for (; left > 0; left--) {
    const flags = takeCount();
    const id = (takeIdPart(0) << 64n) | takeIdPart(8);
    const isSame = (flags & SAME_FIELDS) !== 0;
    const strings = takeStrings(isSame ? names.length : 2 * takeCount());
    refuseUnless(takeCount() === strings.length + (isSame ? 3 : 4));
    if ((flags & DELETED) !== 0) continue;
    liveCount--;
    yield { id, fields: isSame ? strings.flatMap((value, index) => [names[index] as Buffer, value]) : strings };
  }
  refuseUnless(liveCount === 0 && pack.isDone);
}
