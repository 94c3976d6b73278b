/**
 * Decodes a value of an RDB file in pieces. It handles all types except streams.
 * Only one piece is in memory at a time, but a single element or listpack is always read whole.
 * A large collection is split into several small ones, so that the decoders of RESTORE can be reused.
 */

import { present } from "../../node/base/assert.ts";
import { viewOf } from "../../node/base/bytes/bytes.ts";
import { RdbWriter } from "../../node/base/bytes/rdb-payload.ts";
import { ByteRange } from "../../node/datatypes/collections/collection.ts";
import { COLLECTION_ENCODINGS, RdbElement } from "../../node/datatypes/dump/rdb-elements.ts";
import { Listpack } from "../../node/datatypes/dump/rdb-packs.ts";
import { refuseUnless } from "../../node/datatypes/dump/rdb-reader.ts";
import { withExpiries } from "../../operator/redis/writer/field-expiries.ts";
import type { Elements } from "../../operator/redis/writer/values.ts";
import { createReader, FileCursor } from "./file-cursor.ts";
import type { KeyRecord } from "./file-records.ts";
import type { ByteSource } from "./input-file.ts";
import { readKeyDbExpiries } from "./member-expiries.ts";
import { readStringPieces } from "./string-pieces.ts";
import { type CollectionLayout, type TemplateLayout, type Templates, TIME_BYTES } from "./value-layouts.ts";

const PIECE_PARTS = 2000;
const PIECE_BYTES = 1024 * 1024;
/** A collection is decoded in batches, each from about this many bytes of the file. */
const BATCH_BYTES = 128 * 1024;
const SMALL_TEMPLATE_BYTES = 512;

export interface PieceContext {
  readonly templates: Templates;
  /** The members of a set or sorted set that have expired by this time are left out. */
  readonly nowMs: number;
  /** Reports a part of the value that the pieces lack, before the piece that lacks it is yielded. */
  readonly onLoss: (part: string) => void;
}

/** Yields the value's pieces, or nothing for a stream or an unsupported type. @throws RefusedPayload if the value is damaged. */
export function* readValuePieces(file: ByteSource, record: KeyRecord, context: PieceContext): Generator<Elements> {
  const { layout, valueStart, valueEnd, end } = record;
  const cursor = new FileCursor(file, valueStart, end - valueStart);
  if (layout.kind === "string") for (const piece of readStringPieces(cursor)) yield [piece];
  else if (layout.kind === "collection") {
    const expiries =
      valueEnd === end ? undefined : readKeyDbExpiries(new FileCursor(file, valueEnd, end - valueEnd), end);
    yield* gather(readElements(cursor, layout, { ...context, type: record.type, expiries }));
  } else if (layout.kind === "template") yield* gather(readTemplateHash(cursor, layout, context.templates));
  else if (layout.kind === "json") yield [cursor.string()];
  else if (layout.kind === "module") {
    // Skip the module's id, and the tag before the document's text.
    cursor.skipLengths(2);
    yield [cursor.string()];
  }
}

function* gather(elements: Iterable<Elements>): Generator<Elements> {
  let piece: Buffer[] = [];
  let expiries: number[] = [];
  const finish = () => (expiries.some(Boolean) ? withExpiries(piece, expiries) : piece);
  let sizeBytes = 0;
  for (const parts of elements) {
    const partsBytes = parts.reduce((sum, part) => sum + part.length, 0);
    if (piece.length >= PIECE_PARTS || (piece.length > 0 && sizeBytes + partsBytes > PIECE_BYTES)) {
      yield finish();
      piece = [];
      expiries = [];
      sizeBytes = 0;
    }
    piece.push(...parts);
    expiries.push(parts.expiries?.[0] ?? 0);
    sizeBytes += partsBytes;
  }
  if (piece.length > 0) yield finish();
}

interface ElementContext extends PieceContext {
  /** The RDB type. */
  readonly type: number;
  /** KeyDB's expiries, by the element's name in latin1. */
  readonly expiries: ReadonlyMap<string, number> | undefined;
}

/** Yields a collection's elements one at a time. */
function* readElements(cursor: FileCursor, layout: CollectionLayout, context: ElementContext): Generator<Elements> {
  const { type, expiries, nowMs } = context;
  const walk =
    layout.walk ?? present(COLLECTION_ENCODINGS[layout.decodeAs ?? type], "a decoder for each collection").walk;
  const element = new RdbElement();
  const reported = new Set<string>();
  const report = (part: string) => {
    if (!reported.has(part)) context.onLoss(part);
    reported.add(part);
  };
  const findExpiry = (name: Buffer) => {
    if (expiries === undefined) return element.expireAtMs;
    // KeyDB saves an element's name only up to its first zero byte, so the expiry of such an element cannot be assigned.
    const cut = name.indexOf(0);
    if (cut >= 0 && expiries.has(name.toString("latin1", 0, cut))) report("KeyDB's expiries of names with a zero byte");
    return expiries.get(name.toString("latin1")) ?? 0;
  };
  const found: Elements[] = [];
  const visit = () => {
    const name = viewOf(element.name);
    const expireAtMs = findExpiry(name);
    if (layout.type === "hash") {
      const pair = [name, viewOf(element.value)];
      found.push(expireAtMs === 0 ? pair : withExpiries(pair, [expireAtMs]));
    } else if (expireAtMs === 0 || expireAtMs > nowMs) {
      if (expireAtMs !== 0)
        report(`the expiries that ${expiries === undefined ? "Dragonfly" : "KeyDB"} gave its members`);
      found.push(layout.type === "zset" ? [name, spellScore(element.score)] : [name]);
    }
  };
  for (const batch of readBatches(cursor, layout)) {
    const steps = walk(createReader(batch), element, visit);
    for (let isDone = false; !isDone;) {
      isDone = steps.next().done === true;
      yield* found.splice(0);
    }
  }
}

/**
 * Splits a large collection into batches.
 * Each is encoded as a small collection of the same type, so the usual decoder can read it.
 */
function* readBatches(cursor: FileCursor, { hasTime, decodeAs, skipItem }: CollectionLayout): Generator<Buffer> {
  // Field expiries are stored as `expiry - base + 1`. The release candidates of Redis 7.4 wrote absolute times and no base.
  // A default base of 1 lets the same decoder read those.
  const time = Buffer.alloc(TIME_BYTES);
  time[0] = 1;
  if (hasTime) {
    cursor.file.read(time, cursor.offset);
    cursor.skip(TIME_BYTES);
  }
  for (let left = skipItem ? cursor.length() : 1; left > 0;) {
    const start = cursor.offset;
    let count = 0;
    for (; count < left && cursor.offset - start < BATCH_BYTES; count++) {
      if (skipItem) skipItem(cursor);
      else cursor.skipString();
    }
    left -= count;
    const head = new RdbWriter();
    if (hasTime || decodeAs !== undefined) head.bytes.raw(time, 0, TIME_BYTES);
    if (skipItem) head.length(count);
    const batch = Buffer.allocUnsafe(head.bytes.length + cursor.offset - start);
    cursor.file.read(batch.subarray(head.bytes.written().copy(batch)), start);
    yield batch;
  }
}

function* readTemplateHash(cursor: FileCursor, layout: TemplateLayout, templates: Templates): Generator<Elements> {
  const ownNames = layout.hasNames ? readOwnNames(cursor) : undefined;
  const packed = layout.isPacked ? readPack(cursor.string()) : undefined;
  const id = packed ? Number(packed.next().value?.toString()) : ownNames ? undefined : cursor.length();
  const template = id === undefined ? undefined : templates.get(id);
  const names =
    ownNames ??
    (template && readStrings(new FileCursor(cursor.file, template.offset, SMALL_TEMPLATE_BYTES), template.fieldCount));
  refuseUnless(names !== undefined);
  for (const name of names) {
    const value = packed ? packed.next().value : cursor.string();
    refuseUnless(value !== undefined);
    yield [name, value];
  }
  refuseUnless(packed?.next().done !== false);
}

/**
 * Returns the field names that a template-encoded hash stores inline. The cursor is past them on return, even though they are
 * read lazily. If the first number is 0, the names follow as a listpack. Otherwise a count and separate strings follow.
 */
function readOwnNames(cursor: FileCursor): Iterable<Buffer> {
  if (cursor.length() === 0) return readPack(cursor.string());
  const count = cursor.length();
  const names = readStrings(new FileCursor(cursor.file, cursor.offset, SMALL_TEMPLATE_BYTES), count);
  for (let left = count; left > 0; left--) cursor.skipString();
  return names;
}

function* readStrings(cursor: FileCursor, count: number): Generator<Buffer> {
  for (let left = count; left > 0; left--) yield cursor.string();
}

function* readPack(bytes: Buffer): Generator<Buffer, undefined> {
  const range = new ByteRange();
  range.set(bytes, 0, bytes.length);
  for (const pack = new Listpack(range); pack.next(range);) yield viewOf(range);
}

function spellScore(score: number): Buffer {
  return Buffer.from(Object.is(score, -0) ? "-0" : String(score).replace("Infinity", "inf"));
}
