/**
 * RESTORE of this project's own, older payload format (the "first format").
 * Its elements are encoded like those of inline values (docs/formats/keys.md).
 * RESTORE validates the whole payload before it writes, because a command that fails must change nothing.
 */

import type { Argv } from "../../base/argv.ts";
import type { Collection } from "../../datatypes/collections/collection.ts";
import { Hash } from "../../datatypes/collections/hash.ts";
import { List } from "../../datatypes/collections/list.ts";
import { RedisSet } from "../../datatypes/collections/set.ts";
import type { DumpReader } from "../../datatypes/dump/dump-format.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import { writeString } from "../../datatypes/string/string.ts";
import { readScore, SCORE_BYTES } from "../../datatypes/zset/score.ts";
import { Zset } from "../../datatypes/zset/zset.ts";
import { RECORD_HASH, RECORD_LIST, RECORD_SET, RECORD_STRING, RECORD_ZSET } from "../../engine/format/record-format.ts";
import type { Transaction } from "../../engine/transaction.ts";

/** How the values of one type are checked and restored. */
interface ValueDump {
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

/** The index of RESTORE's key argument. */
const KEY_INDEX = 1;
const record = new LiveRecord();

const stringDump: ValueDump = {
  isValid: () => true,
  restore(tx, argv, { reader, expireAtMs }) {
    reader.take(reader.remaining);
    record.findArgument(tx, argv, KEY_INDEX);
    record.expireAtMs = expireAtMs;
    writeString(tx, record, reader.buf, reader.start, reader.end);
  },
};

/** How one type of collection checks and adds the elements of a payload. */
interface ElementDump<C extends Collection> {
  readonly collection: C;
  /** Skips one element of the payload. Returns false if the element is malformed. */
  readonly skip: (reader: DumpReader) => boolean;
  readonly add: (collection: C, reader: DumpReader) => void;
}

function makeCollectionDump<C extends Collection>(elements: ElementDump<C>): ValueDump {
  const { collection } = elements;
  return {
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
  skip: (reader) => reader.takeSized(),
  add(list, reader) {
    reader.takeSized();
    list.insert(list.count(), reader.buf, reader.start, reader.end);
  },
});

const hashDump = makeCollectionDump<Hash>({
  collection: new Hash(),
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
  skip: (reader) => reader.takeSized(),
  add(set, reader) {
    reader.takeSized();
    set.add(reader.buf, reader.start, reader.end);
  },
});

const zsetDump = makeCollectionDump<Zset>({
  collection: new Zset(),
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
export function firstFormatOf(type: number): ValueDump | undefined {
  return DUMPS[type];
}
