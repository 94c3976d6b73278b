/**
 * Converts values of every type to and from Redis's DUMP format. DUMP writes the plain encodings, which Redis makes compact when
 * it restores them.
 *
 * RESTORE validates the whole payload first, because a failed command must change nothing.
 * It then reads the payload again to store it, because keeping the parsed elements would double the memory.
 */

import type { Argv } from "../../base/argv.ts";
import { assert, present } from "../../base/assert.ts";
import { RDB_TYPE, RdbWriter } from "../../base/bytes/rdb-payload.ts";
import { isPauseDue, type Steps } from "../../base/steps.ts";
import type { ByteRange, Collection } from "../../datatypes/collections/collection.ts";
import { DuplicateNames } from "../../datatypes/collections/duplicate-names.ts";
import { Hash } from "../../datatypes/collections/hash.ts";
import { List } from "../../datatypes/collections/list.ts";
import { RedisSet } from "../../datatypes/collections/set.ts";
import { COLLECTION_ENCODINGS, RdbElement } from "../../datatypes/dump/rdb-elements.ts";
import { ModuleReader } from "../../datatypes/dump/rdb-modules.ts";
import { type RdbReader, refuseUnless } from "../../datatypes/dump/rdb-reader.ts";
import { readRdbStream, STREAM_VERSIONS } from "../../datatypes/dump/rdb-stream-reader.ts";
import { writeRdbStream } from "../../datatypes/dump/rdb-stream-writer.ts";
import { isTypeOfLaterVersion, RDB_VERSION } from "../../datatypes/dump/rdb-versions.ts";
import { isPast } from "../../datatypes/expiry.ts";
import type { LiveRecord } from "../../datatypes/record.ts";
import { readStreamContents, withoutActiveTimes, writeStreamContents } from "../../datatypes/stream/contents.ts";
import { stringSize, visitStringInSteps, writeStringInSteps } from "../../datatypes/string/string.ts";
import { SCORE_BYTES } from "../../datatypes/zset/score.ts";
import { Zset } from "../../datatypes/zset/zset.ts";
import {
  RECORD_HASH,
  RECORD_LIST,
  RECORD_SET,
  RECORD_STREAM,
  RECORD_STRING,
  RECORD_ZSET,
} from "../../engine/format/record-format.ts";
import type { Transaction } from "../../engine/transaction.ts";
import { FIELD_EXPIRY_RDB_VERSION } from "../../meta/field-expiry.ts";
import { hasReplayRule } from "../../meta/replay-rules.ts";
import { MODULE_TYPES, moduleTypeOf } from "./module-types.ts";
import {
  type CheckedCollection,
  isRestoredAsLarge,
  type PayloadCollection,
  type RestoreTarget,
  sortLarge,
} from "./restore-large.ts";

/** The key of DUMP or RESTORE, which `record` has just looked up. */
export interface DumpedKey {
  readonly tx: Transaction;
  readonly argv: Argv;
  readonly record: LiveRecord;
  /** Whether DUMP and RESTORE include each stream consumer's active time, which is the time of its last successful read or claim. */
  readonly hasActiveTimes?: boolean;
  /** Maps a hash field's stored expiry to the expiry to dump. It must preserve the order of expiries, or always return 0 (never). */
  readonly retimeField?: (expireAtMs: number) => number;
}

/** The key of a RESTORE, with the feature level of its log entry. */
type RestoredKey = DumpedKey & RestoreTarget & { readonly level: number };

/** Stores a validated value under the key, replacing any old value. @param expireAtMs 0 for never. */
export type StoreValue = (expireAtMs: number) => Steps;

interface CollectionForm {
  readonly collection: Collection;
  readonly rdbType: number;
  /** Writes the element at `position` of the open collection. The caller must pass consecutive positions, starting at 0. */
  write(writer: RdbWriter, position: number): void;
  /** Adds an element that is not yet in the collection. */
  add(element: RdbElement): void;
  /** Called after the last `add`. */
  finishAdding?(): void;
}

const KEY_INDEX = 1;
/** The RDB version of Redis 7.2, which includes the active times of stream consumers. */
const ACTIVE_TIMES_VERSION = 11;

/**
 * The factory of a `CollectionForm` for each record type. Each form has its own collection object, because other commands run
 * while a DUMP or RESTORE pauses.
 */
const FORMS: Readonly<Record<number, () => CollectionForm>> = {
  [RECORD_LIST]: (list = new List()) => ({
    collection: list,
    rdbType: RDB_TYPE.list,
    write(writer, position) {
      if (position === 0) list.standOn(0);
      else list.move(false);
      writeRange(writer, list.element);
    },
    add: ({ name }) => list.append(name.buf, name.start, name.end),
    finishAdding: () => list.finishAppending(),
  }),
  [RECORD_SET]: (set = new RedisSet()) => ({
    collection: set,
    rdbType: RDB_TYPE.set,
    write: (writer, position) => writeNext(writer, set, position),
    add: ({ name }) => set.add(name.buf, name.start, name.end),
  }),
  [RECORD_HASH]: (hash = new Hash()) => ({
    collection: hash,
    rdbType: RDB_TYPE.hash,
    write(writer, position) {
      writeNext(writer, hash, position);
      writeRange(writer, hash.value);
    },
    add: ({ name, value, expireAtMs }) => hash.store(name, value, expireAtMs),
  }),
  [RECORD_ZSET]: (zset = new Zset()) => ({
    collection: zset,
    rdbType: RDB_TYPE.zset,
    write(writer, position) {
      writeNext(writer, zset, position);
      writer.double(zset.score);
    },
    add({ name: { buf, start, end }, score }) {
      if (!zset.find(buf, start, end)) zset.add(buf, start, end, score);
    },
  }),
};

/**
 * The `CollectionForm` objects of earlier RESTOREs, by record type.
 * They are reused, because creating one takes longer than restoring a small value.
 */
const spareForms = new Map<number, CollectionForm | undefined>();

function writeNext(writer: RdbWriter, collection: RedisSet | Hash | Zset, position: number): void {
  if (position === 0) collection.seek(0);
  collection.next();
  writeRange(writer, collection.element);
}

function writeRange(writer: RdbWriter, { buf, start, end }: Pick<ByteRange, "buf" | "start" | "end">): void {
  writer.string(buf, start, end);
}

/** Returns the payload of the key's live value. */
export function* dumpAsRdb(key: DumpedKey): Steps<Buffer> {
  const { tx, record } = key;
  if (record.type === RECORD_STREAM && key.hasActiveTimes) {
    return yield* (yield* writeRdbStream(readStreamContents(tx, record), true)).finishInSteps(ACTIVE_TIMES_VERSION);
  }
  if (record.firstFieldExpiryMs !== 0) return yield* dumpExpiringHash(key);
  const moduleType = moduleTypeOf(record);
  let writer: RdbWriter;
  if (record.type === RECORD_STRING) writer = yield* dumpString(tx, record);
  else if (record.type === RECORD_STREAM) writer = yield* writeRdbStream(readStreamContents(tx, record));
  else if (moduleType !== undefined) writer = yield* moduleType.dump(tx, record);
  else writer = yield* dumpCollection(key);
  return yield* writer.finishInSteps(RDB_VERSION);
}

function* dumpCollection({ tx, argv, record }: DumpedKey): Steps<RdbWriter> {
  const { collection, rdbType, write } = present(FORMS[record.type], "a way to dump a stored type")();
  const writer = new RdbWriter(rdbType);
  collection.open(tx, argv, KEY_INDEX);
  writer.length(collection.count());
  for (let position = 0; position < collection.count(); position++) {
    const start = writer.bytes.length;
    write(writer, position);
    if (isPauseDue(writer.bytes.length - start)) yield;
  }
  return writer;
}

/**
 * Dumps a hash without its expired fields.
 * If no remaining field has an expiry, it uses the plain hash type, which every Redis reads.
 */
function* dumpExpiringHash({ tx, argv, retimeField = (expireAtMs) => expireAtMs }: DumpedKey): Steps<Buffer> {
  const hash = new Hash();
  hash.open(tx, argv, KEY_INDEX);
  const firstMs = retimeField(hash.nextExpiryMs());
  const writer = new RdbWriter(firstMs === 0 ? RDB_TYPE.hash : RDB_TYPE.hashWithExpiries);
  if (firstMs !== 0) writer.fixed(BigInt(firstMs));
  writer.length(hash.count());
  for (hash.seek(0); hash.nextStored();) {
    const start = writer.bytes.length;
    const expireAtMs = hash.readExpiry();
    if (expireAtMs === 0 || !isPast(expireAtMs, tx.nowMs)) {
      if (firstMs !== 0) writer.length(expireAtMs === 0 ? 0 : retimeField(expireAtMs) - firstMs + 1);
      writeRange(writer, hash.element);
      writeRange(writer, hash.value);
    }
    if (isPauseDue(writer.bytes.length - start)) yield;
  }
  return yield* writer.finishInSteps(firstMs === 0 ? RDB_VERSION : FIELD_EXPIRY_RDB_VERSION);
}

function* dumpString(tx: Transaction, record: LiveRecord): Steps<RdbWriter> {
  const writer = new RdbWriter(RDB_TYPE.string);
  if (!record.isTree) writer.string(record.buf, record.payloadStart, record.payloadEnd);
  else {
    writer.beginString(stringSize(record));
    yield* visitStringInSteps(tx, record, (buf, start, end) => writer.bytes.raw(buf, start, end));
  }
  return writer;
}

/** Checks that the next value in `reader` can be read by its type, although its RDB version lacks that type. @throws RefusedPayload */
export function* checkLaterType(rdbType: number, version: number, reader: RdbReader): Steps {
  refuseUnless(isTypeOfLaterVersion(rdbType, version));
  if (rdbType !== RDB_TYPE.valkeyHashWithExpiries) return;
  // The release candidates of Redis 7.4 gave this number another layout, whose first bytes can pass for a whole hash of Valkey.
  const probe = reader.fork();
  yield* present(COLLECTION_ENCODINGS[rdbType], "a decoder for Valkey's hash").walk(probe, new RdbElement(), () => {});
  refuseUnless(probe.at === probe.end);
}

/** Validates the next value in `reader` without changing anything. Returns a function that stores it. @throws RefusedPayload */
export function* checkRdbValue(key: RestoredKey, rdbType: number, reader: RdbReader): Steps<StoreValue> {
  const { tx, argv, record } = key;
  if (rdbType === RDB_TYPE.string) {
    const { buf, start, end } = reader.string();
    return (expireAtMs) => {
      record.expireAtMs = expireAtMs;
      return writeStringInSteps(tx, record, { buf, start, end });
    };
  }
  if (rdbType === RDB_TYPE.module) return yield* checkModuleValue(key, new ModuleReader(reader));
  const streamVersion = STREAM_VERSIONS[rdbType];
  if (streamVersion !== undefined) {
    const read = yield* readRdbStream(reader, streamVersion);
    const contents = key.hasActiveTimes ? read : withoutActiveTimes(read);
    return function* (expireAtMs) {
      record.expireAtMs = expireAtMs;
      assert(yield* writeStreamContents(tx, record, contents), "a stream that was checked can be stored");
    };
  }
  const encoding = COLLECTION_ENCODINGS[rdbType];
  refuseUnless(encoding !== undefined);
  const isLarge = isRestoredAsLarge({ encoding, reader }, key.level);
  const checked = yield* checkElements(tx, { encoding, reader }, isLarge);
  const fill = isLarge ? yield* sortLarge(key, checked) : undefined;
  const { hasExpiries, endMs } = checked;
  refuseUnless(!hasExpiries || hasReplayRule(key.level, "restoreFieldExpiries"));
  return function* (expireAtMs) {
    // If all fields of a restored hash have expired, delete the key. Otherwise store all fields, even the expired ones, so that
    // the stored value does not depend on the time.
    // Background expiry removes those fields later.
    if (isPast(endMs, tx.nowMs)) return record.delete(tx);
    const form = spareForms.get(encoding.type) ?? present(FORMS[encoding.type], "a way to restore a collection")();
    spareForms.set(encoding.type, undefined);
    const { collection, add } = form;
    const element = new RdbElement();
    collection.openEmpty(tx, argv, KEY_INDEX);
    collection.useLevel(key.level);
    collection.record.expireAtMs = expireAtMs;
    yield* fill?.(collection) ?? encoding.walk(reader, element, () => add(element));
    form.finishAdding?.();
    collection.closeReplacing();
    // Keep `form` for the next RESTORE only if the value was small.
    // It still refers to the payload and pages, which could not be freed.
    if (!collection.isTree) spareForms.set(encoding.type, form);
  };
}

function* checkModuleValue({ tx, record, level }: RestoredKey, reader: ModuleReader): Steps<StoreValue> {
  const type = MODULE_TYPES.find(({ payloadNames }) => payloadNames.includes(reader.id.name));
  refuseUnless(type !== undefined && hasReplayRule(level, "restoreModuleTypes"));
  const store = yield* type.check(reader);
  return (expireAtMs) => {
    record.expireAtMs = expireAtMs;
    return store(tx, record);
  };
}

interface CheckedElements extends CheckedCollection {
  readonly hasExpiries: boolean;
  /** When the last element expires, in ms since 1970. Infinity if any element has no expiry. */
  readonly endMs: number;
}

/** Validates and counts a collection's elements. @param isSortedLater skips the check for duplicates, which the sort will find. */
function* checkElements(
  tx: Transaction,
  { encoding, reader }: PayloadCollection,
  isSortedLater: boolean,
): Steps<CheckedElements> {
  const { type, walk } = encoding;
  const checked = { encoding, reader, count: 0, sizeBytes: 0, hasExpiries: false, endMs: 0 };
  const element = new RdbElement();
  const { name, value } = element;
  const duplicates = type === RECORD_LIST || isSortedLater ? undefined : new DuplicateNames(tx.hashKey);
  yield* walk(reader.fork(), element, () => {
    checked.count++;
    checked.sizeBytes += 1 + name.end - name.start;
    if (type === RECORD_HASH) checked.sizeBytes += 1 + value.end - value.start;
    if (type === RECORD_ZSET) checked.sizeBytes += SCORE_BYTES;
    checked.hasExpiries ||= element.expireAtMs !== 0;
    checked.endMs = Math.max(checked.endMs, element.expireAtMs || Number.POSITIVE_INFINITY);
    reader.admit(checked.sizeBytes);
    duplicates?.add(name);
  });
  refuseUnless(checked.count > 0);
  if (duplicates === undefined) return checked;
  refuseUnless(!(yield* duplicates.hasAny((visit) => walk(reader.fork(), element, () => visit(name)))));
  return checked;
}
