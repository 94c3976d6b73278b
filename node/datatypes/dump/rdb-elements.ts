/**
 * Iterates over the elements of a list, set, hash or sorted set in a Redis DUMP payload.
 * docs/formats/dump.md lists the supported encodings. Malformed data is refused, but duplicate elements are not detected here.
 */

import { RDB_TYPE } from "../../base/bytes/rdb-payload.ts";
import { isPauseDue, type Steps } from "../../base/steps.ts";
import { RECORD_HASH, RECORD_LIST, RECORD_SET, RECORD_ZSET } from "../../engine/format/record-format.ts";
import { MAX_FIELD_EXPIRY_MS } from "../../meta/field-expiry.ts";
import { ByteRange } from "../collections/collection.ts";
import { Intset, Listpack, type Pack, Ziplist, Zipmap } from "./rdb-packs.ts";
import { type RdbReader, refuseUnless } from "./rdb-reader.ts";

/** The current element of an iteration over a payload. One object is reused for all elements. */
export class RdbElement {
  /** The element itself: a list's item, a member of a set or sorted set, or the name of a hash field. */
  readonly name: ByteRange = new ByteRange();
  /** The value of a hash's field. */
  readonly value: ByteRange = new ByteRange();
  /** The score of a sorted set's member; never NaN. */
  score = 0;
  /** The expiry of a field, ms since 1970; 0 for never. It may have passed. */
  expireAtMs = 0;

  get sizeBytes(): number {
    return this.name.end - this.name.start + this.value.end - this.value.start;
  }
}

/** Reads each element of a collection into `element`, and then calls `visit`. @throws RefusedPayload */
export type Walk = (reader: RdbReader, element: RdbElement, visit: () => void) => Steps;

export interface CollectionEncoding {
  readonly type: typeof RECORD_LIST | typeof RECORD_SET | typeof RECORD_HASH | typeof RECORD_ZSET;
  readonly walk: Walk;
  /** Reads one element. Defined only for sets, hashes and sorted sets whose encoding is simply a count followed by the elements. */
  readonly readOne?: (reader: RdbReader, element: RdbElement) => void;
}

const QUICKLIST_PLAIN = 1;
const QUICKLIST_PACKED = 2;
const NAMES_IN_LISTPACK = 0;
const NAMES_AS_STRINGS = 1;
const SCORE_IS_INFINITE = 254;
/** The longest score text that Redis reads. */
const MAX_SCORE_BYTES = 255;
const MAX_TIME_DIGITS = 19;
const DECIMAL = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i;

function parseScore({ buf, start, end }: ByteRange): number {
  refuseUnless(end - start <= MAX_SCORE_BYTES);
  const text = buf.toString("latin1", start, end);
  if (DECIMAL.test(text)) return Number(text);
  refuseUnless(/^[+-]?inf(?:inity)?$/i.test(text));
  return text.startsWith("-") ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
}

/**
 * Clamps a field's expiry to the storable range.
 * The time 0 would be stored as "never", so it becomes 1, which is also in the past.
 * Valkey allows times above our maximum. Lowering them is harmless, because neither time will ever be reached.
 */
function toExpiry(timeMs: number): number {
  refuseUnless(timeMs >= 0);
  return Math.min(Math.max(1, timeMs), MAX_FIELD_EXPIRY_MS);
}

/** Returns a `Walk` for an encoding that has a count, followed by that many elements. */
export function counted(read: (reader: RdbReader, element: RdbElement) => void): Walk {
  return function* (reader, element, visit) {
    for (let left = reader.length(); left > 0; left--) {
      read(reader, element);
      visit();
      if (isPauseDue(element.sizeBytes)) yield;
    }
  };
}

/**
 * Returns a function that iterates over a packed encoding, such as a listpack.
 * @param readRest Reads what follows each element's name, such as a hash field's value or a member's score.
 */
function packed(Form: new (range: ByteRange) => Pack, readRest?: (pack: Pack, element: RdbElement) => void): Walk {
  return function* (reader, element, visit) {
    const pack = new Form(reader.string());
    while (pack.next(element.name)) {
      readRest?.(pack, element);
      visit();
      if (isPauseDue(element.sizeBytes)) yield;
    }
  };
}

/** Returns a `Walk` for a Redis 7.4 hash with field expiries, whose encoding starts with the earliest expiry. */
function behindTime(walkFrom: (firstMs: number) => Walk): Walk {
  return (reader, element, visit) => walkFrom(Number(reader.signed(8)))(reader, element, visit);
}

function readPair(reader: RdbReader, { name, value }: RdbElement): void {
  reader.string(name);
  reader.string(value);
}

/**
 * Returns a function that iterates over a hash in which each field is preceded by its expiry.
 * An expiry is encoded as `expiry - firstMs + 1`, where `firstMs` is the hash's earliest expiry. 0 means no expiry.
 */
function walkPairsBehindExpiries(firstMs: number): Walk {
  return counted((reader, element) => {
    const distance = reader.length();
    element.expireAtMs = distance === 0 ? 0 : toExpiry(firstMs + distance - 1);
    readPair(reader, element);
  });
}

function readPairBeforeExpiry(reader: RdbReader, element: RdbElement): void {
  readPair(reader, element);
  const timeMs = Number(reader.signed(8));
  element.expireAtMs = timeMs === -1 ? 0 : toExpiry(timeMs);
}

function readScoredByText(reader: RdbReader, element: RdbElement): void {
  reader.string(element.name);
  const size = reader.u8();
  if (size >= SCORE_IS_INFINITE) element.score = (size === SCORE_IS_INFINITE ? 1 : -1) * Number.POSITIVE_INFINITY;
  else {
    // The length byte 253 encodes NaN, which is not a valid score.
    refuseUnless(size < SCORE_IS_INFINITE - 1);
    reader.take(size, element.value);
    element.score = parseScore(element.value);
  }
}

function readScored(reader: RdbReader, element: RdbElement): void {
  reader.string(element.name);
  element.score = reader.buf.readDoubleLE(reader.skip(8));
  refuseUnless(!Number.isNaN(element.score));
}

function takeValue(pack: Pack, element: RdbElement): void {
  refuseUnless(pack.next(element.value));
}

function takeScore(pack: Pack, element: RdbElement): void {
  takeValue(pack, element);
  element.score = parseScore(element.value);
}

function takeValueAndExpiry(pack: Pack, element: RdbElement): void {
  takeValue(pack, element);
  const expiry = new ByteRange();
  refuseUnless(pack.next(expiry));
  const text = expiry.buf.toString("latin1", expiry.start, Math.min(expiry.end, expiry.start + MAX_TIME_DIGITS + 1));
  refuseUnless(text.length <= MAX_TIME_DIGITS && /^(?:0|[1-9]\d*)$/.test(text));
  element.expireAtMs = text === "0" ? 0 : toExpiry(Number(text));
}

function readName(reader: RdbReader, element: RdbElement): void {
  reader.string(element.name);
}

const walkStrings = counted(readName);
const walkZiplist = packed(Ziplist);
const walkListpack = packed(Listpack);

function* walkQuicklist1(reader: RdbReader, element: RdbElement, visit: () => void): Steps {
  for (let left = reader.length(); left > 0; left--) yield* walkZiplist(reader, element, visit);
}

function* walkQuicklist2(reader: RdbReader, element: RdbElement, visit: () => void): Steps {
  for (let left = reader.length(); left > 0; left--) {
    const container = reader.length();
    if (container === QUICKLIST_PACKED) yield* walkListpack(reader, element, visit);
    else {
      const { start, end } = reader.string(element.name);
      refuseUnless(container === QUICKLIST_PLAIN && end > start);
      visit();
      if (isPauseDue(end - start)) yield;
    }
  }
}

/**
 * Advances `reader` past the field names of a template hash, and returns an iterator over those names.
 * A template hash is an encoding of Redis 8.10 that stores all names before all values.
 */
function* openNames(reader: RdbReader): Steps<Pick<Pack, "next">> {
  const form = reader.length();
  if (form === NAMES_IN_LISTPACK) return new Listpack(reader.string());
  refuseUnless(form === NAMES_AS_STRINGS);
  let left = reader.length();
  const names = reader.fork();
  const skipped = new ByteRange();
  for (let count = 0; count < left; count++) {
    reader.string(skipped);
    if (isPauseDue(skipped.end - skipped.start)) yield;
  }
  return {
    next(name) {
      if (left === 0) return false;
      left--;
      names.string(name);
      return true;
    },
  };
}

/** Returns a `Walk` for a template hash of Redis 8.10, which stores all field names first and then all values. */
function templated({ isPacked }: { readonly isPacked: boolean }): Walk {
  return function* (reader, element, visit) {
    const names = yield* openNames(reader);
    const values = isPacked ? new Listpack(reader.string()) : undefined;
    // Skip the first entry. It is the id of the hash's template, which has a meaning only on the server that wrote the dump.
    if (values !== undefined) takeValue(values, element);
    while (names.next(element.name)) {
      if (values === undefined) reader.string(element.value);
      else takeValue(values, element);
      visit();
      if (isPauseDue(element.sizeBytes)) yield;
    }
    refuseUnless(values?.next(element.value) !== true);
  };
}

export const COLLECTION_ENCODINGS: Readonly<Record<number, CollectionEncoding>> = {
  [RDB_TYPE.list]: { type: RECORD_LIST, walk: walkStrings },
  [RDB_TYPE.listZiplist]: { type: RECORD_LIST, walk: walkZiplist },
  [RDB_TYPE.quicklist1]: { type: RECORD_LIST, walk: walkQuicklist1 },
  [RDB_TYPE.quicklist2]: { type: RECORD_LIST, walk: walkQuicklist2 },
  [RDB_TYPE.set]: { type: RECORD_SET, walk: walkStrings, readOne: readName },
  [RDB_TYPE.intset]: { type: RECORD_SET, walk: packed(Intset) },
  [RDB_TYPE.setListpack]: { type: RECORD_SET, walk: walkListpack },
  [RDB_TYPE.zsetWithTexts]: { type: RECORD_ZSET, walk: counted(readScoredByText), readOne: readScoredByText },
  [RDB_TYPE.zset]: { type: RECORD_ZSET, walk: counted(readScored), readOne: readScored },
  [RDB_TYPE.zsetZiplist]: { type: RECORD_ZSET, walk: packed(Ziplist, takeScore) },
  [RDB_TYPE.zsetListpack]: { type: RECORD_ZSET, walk: packed(Listpack, takeScore) },
  [RDB_TYPE.hash]: { type: RECORD_HASH, walk: counted(readPair), readOne: readPair },
  [RDB_TYPE.hashZipmap]: { type: RECORD_HASH, walk: packed(Zipmap, takeValue) },
  [RDB_TYPE.hashZiplist]: { type: RECORD_HASH, walk: packed(Ziplist, takeValue) },
  [RDB_TYPE.hashListpack]: { type: RECORD_HASH, walk: packed(Listpack, takeValue) },
  [RDB_TYPE.templateHashListpack]: { type: RECORD_HASH, walk: templated({ isPacked: true }) },
  [RDB_TYPE.templateHash]: { type: RECORD_HASH, walk: templated({ isPacked: false }) },
  [RDB_TYPE.valkeyHashWithExpiries]: { type: RECORD_HASH, walk: counted(readPairBeforeExpiry) },
  [RDB_TYPE.hashWithExpiries]: { type: RECORD_HASH, walk: behindTime(walkPairsBehindExpiries) },
  [RDB_TYPE.hashListpackWithExpiries]: {
    type: RECORD_HASH,
    walk: behindTime(() => packed(Listpack, takeValueAndExpiry)),
  },
};
