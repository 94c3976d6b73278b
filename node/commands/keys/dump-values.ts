/**
 * DUMP and RESTORE in this project's own, older payload format (the "first format").
 * Its elements are encoded like those of inline values (docs/formats/keys.md).
 * RESTORE validates the whole payload before it writes, because a command that fails must change nothing.
 */

import type { Argv } from "../../base/argv.ts";
import type { ByteWriter } from "../../base/bytes/byte-writer.ts";
import type { Collection } from "../../datatypes/collections/collection.ts";
import { Hash } from "../../datatypes/collections/hash.ts";
import { List } from "../../datatypes/collections/list.ts";
import { RedisSet } from "../../datatypes/collections/set.ts";
import type { DumpReader } from "../../datatypes/dump/dump-format.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import { stringSize, visitString, writeString } from "../../datatypes/string/string.ts";
import { readScore, SCORE_BYTES, writeScore } from "../../datatypes/zset/score.ts";
import { Zset } from "../../datatypes/zset/zset.ts";
import { RECORD_HASH, RECORD_LIST, RECORD_SET, RECORD_STRING, RECORD_ZSET } from "../../engine/format/record-format.ts";
import type { Transaction } from "../../engine/transaction.ts";

/** How the values of one type are dumped and restored. */
interface ValueDump {
  /** Serializes the value of the command's key into `writer`. The key must exist. */
  dump(tx: Transaction, argv: Argv, writer: ByteWriter): void;
  /** Whether the rest of the payload is a value of this type. */
  isValid(reader: DumpReader): boolean;
  /**
   * Stores the validated value under the command's key, replacing any old value.
   * Of duplicate fields or members, the last one wins.
   */
  restore(tx: Transaction, argv: Argv, source: RestoreSource): void;
}

interface RestoreSource {
  readonly reader: DumpReader;
  /** The key's expiry in ms since 1970, or 0 for never. */
  readonly expireAtMs: number;
  /** The feature level of the RESTORE. */
  readonly level: number;
}

/** The index of the key argument in both DUMP and RESTORE. */
const KEY_INDEX = 1;
const record = new LiveRecord();
const scoreBytes = Buffer.alloc(SCORE_BYTES);

const stringDump: ValueDump = {
  dump(tx, argv, writer) {
    record.findArgument(tx, argv, KEY_INDEX);
    visitString(tx, { record, start: 0, end: stringSize(record) }, (buf, start, end) => writer.raw(buf, start, end));
  },
  isValid: () => true,
  restore(tx, argv, { reader, expireAtMs }) {
    reader.take(reader.remaining);
    record.findArgument(tx, argv, KEY_INDEX);
    record.expireAtMs = expireAtMs;
    writeString(tx, record, reader.buf, reader.start, reader.end);
  },
};

/** How one type of collection writes its elements to a payload, and adds elements from a payload. */
interface ElementDump<C extends Collection> {
  readonly collection: C;
  /** Moves to each element in turn and calls `visit`. */
  readonly walk: (collection: C, visit: () => void) => void;
  readonly write: (collection: C, writer: ByteWriter) => void;
  /** Skips one element of the payload. Returns false if the element is malformed. */
  readonly skip: (reader: DumpReader) => boolean;
  readonly add: (collection: C, reader: DumpReader) => void;
}

function walkSeekable(collection: { seek(index: number): void; next(): boolean }, visit: () => void): void {
  collection.seek(0);
  while (collection.next()) visit();
}

function makeCollectionDump<C extends Collection>(elements: ElementDump<C>): ValueDump {
  const { collection } = elements;
  return {
    dump(tx, argv, writer) {
      collection.open(tx, argv, KEY_INDEX);
      writer.varint(collection.count());
      elements.walk(collection, () => elements.write(collection, writer));
    },
    isValid(reader) {
      const count = reader.takeCount();
      for (let i = 0; i < count; i++) if (!elements.skip(reader)) return false;
      return count > 0 && reader.remaining === 0;
    },
    restore(tx, argv, { reader, expireAtMs, level }) {
      collection.openEmpty(tx, argv, KEY_INDEX);
      collection.useLevel(level);
      collection.record.expireAtMs = expireAtMs;
      const count = reader.takeCount();
      for (let i = 0; i < count; i++) elements.add(collection, reader);
      collection.closeReplacing();
    },
  };
}

const listDump = makeCollectionDump<List>({
  collection: new List(),
  walk(list, visit) {
    list.visitForward(0, () => {
      visit();
      return true;
    });
  },
  write: ({ element }, writer) => writer.bytes(element.buf, element.start, element.end),
  skip: (reader) => reader.takeSized(),
  add(list, reader) {
    reader.takeSized();
    list.insert(list.count(), reader.buf, reader.start, reader.end);
  },
});

const hashDump = makeCollectionDump<Hash>({
  collection: new Hash(),
  walk: walkSeekable,
  write({ element, value }, writer) {
    writer.bytes(element.buf, element.start, element.end);
    writer.bytes(value.buf, value.start, value.end);
  },
  skip: (reader) => reader.takeSized() && reader.takeSized(),
  add(hash, reader) {
    reader.takeSized();
    const { buf, start, end } = reader;
    reader.takeSized();
    hash.put(buf, start, end, buf, reader.start, reader.end);
  },
});

const setDump = makeCollectionDump<RedisSet>({
  collection: new RedisSet(),
  walk: walkSeekable,
  write: ({ element }, writer) => writer.bytes(element.buf, element.start, element.end),
  skip: (reader) => reader.takeSized(),
  add(set, reader) {
    reader.takeSized();
    set.add(reader.buf, reader.start, reader.end);
  },
});

const zsetDump = makeCollectionDump<Zset>({
  collection: new Zset(),
  walk: walkSeekable,
  write(zset, writer) {
    writeScore(scoreBytes, 0, zset.score);
    writer.raw(scoreBytes, 0, SCORE_BYTES);
    writer.bytes(zset.element.buf, zset.element.start, zset.element.end);
  },
  skip: (reader) =>
    reader.take(SCORE_BYTES) && !Number.isNaN(readScore(reader.buf, reader.start)) && reader.takeSized(),
  add(zset, reader) {
    reader.take(SCORE_BYTES);
    const score = readScore(reader.buf, reader.start);
    reader.takeSized();
    const { buf, start, end } = reader;
    if (zset.find(buf, start, end)) zset.update(buf, start, end, score);
    else zset.add(buf, start, end, score);
  },
});

const DUMPS: Readonly<Record<number, ValueDump>> = {
  [RECORD_STRING]: stringDump,
  [RECORD_LIST]: listDump,
  [RECORD_HASH]: hashDump,
  [RECORD_SET]: setDump,
  [RECORD_ZSET]: zsetDump,
};

/** Returns the `ValueDump` for a record type, or undefined if this format does not support the type. */
export function valueDumpOf(type: number): ValueDump | undefined {
  return DUMPS[type];
}
