/**
 * Splits a value that is too large for one RESTORE into several write commands.
 * The value is read page by page while they are sent.
 */

import { assert, present } from "../../node/base/assert.ts";
import { finishSteps } from "../../node/base/steps.ts";
import type { OpenValue } from "../../node/commands/keys/stored-key.ts";
import { readChunk } from "../../node/datatypes/bloom/chunks.ts";
import type { Collection } from "../../node/datatypes/collections/collection.ts";
import { Hash } from "../../node/datatypes/collections/hash.ts";
import { List } from "../../node/datatypes/collections/list.ts";
import { RedisSet } from "../../node/datatypes/collections/set.ts";
import { readDocument } from "../../node/datatypes/json/document.ts";
import { copyFromString, stringSize } from "../../node/datatypes/string/string.ts";
import { Zset } from "../../node/datatypes/zset/zset.ts";
import {
  RECORD_BLOOM,
  RECORD_HASH,
  RECORD_JSON,
  RECORD_LIST,
  RECORD_SET,
  RECORD_STREAM,
  RECORD_STRING,
  RECORD_ZSET,
} from "../../node/engine/format/record-format.ts";
import type { View } from "../../node/engine/transaction.ts";
import { MAX_COMMAND_EXPIRY_MS } from "../../node/meta/field-expiry.ts";
import { buildFilter, type FilterChunk } from "../../operator/redis/writer/filter-chunks.ts";
import type { PieceWriter } from "../../operator/redis/writer/piece-writer.ts";
import { buildStream } from "../../operator/redis/writer/stream-builder.ts";
import type { ValueType } from "../../operator/redis/writer/values.ts";
import { readStoredStream } from "./stream-reader.ts";

const PIECE_ARGUMENTS = 1000;
const PIECE_BYTES = 256 * 1024;
/** Pieces of strings are small, so that the all-zero regions of a sparse bitmap can be skipped. */
const STRING_PIECE_BYTES = 16 * 1024;
const ZEROS = Buffer.alloc(STRING_PIECE_BYTES);
const BITS_OF_BYTE = Uint8Array.from({ length: 256 }, (_, byte) => byte.toString(2).replaceAll("0", "").length);
const TYPES = new Map<number, ValueType>([
  [RECORD_STRING, "string"],
  [RECORD_LIST, "list"],
  [RECORD_SET, "set"],
  [RECORD_HASH, "hash"],
  [RECORD_ZSET, "zset"],
  [RECORD_STREAM, "stream"],
  [RECORD_JSON, "document"],
  [RECORD_BLOOM, "filter"],
]);

interface CollectionForm {
  readonly collection: Collection;
  /** Returns one element as command arguments, such as a hash field and its value. Call it with 0, 1, 2 and so on, in order. */
  readonly read: (position: number) => readonly Buffer[];
}

export function copyOf({ buf, start, end }: Pick<View, "buf" | "start" | "end">): Buffer {
  return Buffer.from(buf.subarray(start, end));
}

export function typeOf({ record }: OpenValue): ValueType {
  return present(TYPES.get(record.type), "a known type of record");
}

export async function addPieces(writer: PieceWriter, value: OpenValue): Promise<void> {
  const type = typeOf(value);
  if (type === "string") return await addString(writer, value);
  if (type === "document") return await writer.addElements([finishSteps(readDocument(value.tx, value.record))]);
  if (type === "filter") return await buildFilter(writer, readChunks(value));
  if (type === "stream") {
    return await buildStream(writer, readStoredStream(value), (part) =>
      assert(false, `a table has all of a stream: ${part}`),
    );
  }
  if (value.record.firstFieldExpiryMs !== 0) return await addExpiringHash(writer, value);
  const { collection, read } = formOf(type);
  collection.open(value.tx, value.argv, 1);
  const length = collection.count();
  writer.expectedLength = length;
  for (let position = 0; position < length;) {
    const piece: Buffer[] = [];
    for (let sizeBytes = 0; position < length && sizeBytes < PIECE_BYTES && piece.length < PIECE_ARGUMENTS - 2;) {
      for (const part of read(position++)) {
        piece.push(part);
        sizeBytes += part.length;
      }
    }
    await writer.addElements(piece);
  }
}

function* readChunks({ tx, record }: OpenValue): Generator<FilterChunk> {
  for (let chunk = readChunk(tx, record, 0); chunk !== undefined; chunk = readChunk(tx, record, chunk.next)) {
    yield { iterator: chunk.next, data: chunk.data };
  }
}

/**
 * Writes a large hash whose fields have expiries.
 * HSETEX sets a field's value and expiry together, so a failover cannot leave a field without its expiry.
 */
async function addExpiringHash(writer: PieceWriter, value: OpenValue): Promise<void> {
  const { tx, argv, readAt, retimeField = (expireAtMs) => expireAtMs } = value;
  const key = writer.into;
  const hash = new Hash();
  hash.open(tx, argv, 1);
  hash.seek(0);
  for (let hasMore = hash.next(); hasMore;) {
    const fields: { readonly timeMs: number; readonly pair: readonly Buffer[] }[] = [];
    for (let sizeBytes = 0; hasMore && sizeBytes < PIECE_BYTES && 2 * fields.length < PIECE_ARGUMENTS;) {
      const [name, text] = [copyOf(hash.element), copyOf(hash.value)];
      fields.push({ timeMs: Math.min(retimeField(hash.readExpiry()), MAX_COMMAND_EXPIRY_MS), pair: [name, text] });
      sizeBytes += name.length + text.length;
      hasMore = hash.next();
    }
    for (const [timeMs, group] of Map.groupBy(fields, (field) => field.timeMs)) {
      const pairs = group.flatMap(({ pair }) => pair);
      const head = timeMs === 0 ? ["HSET", key] : ["HSETEX", key, "PXAT", timeMs, "FIELDS", group.length];
      await writer.add([...head, ...pairs]);
    }
  }
  const sentCount = hash.count();
  const firstMs = hash.nextExpiryMs();
  const sentFirstMs = retimeField(firstMs);
  writer.expect(["HLEN", key], (reply, untilMs) => {
    if (sentFirstMs === 0) return reply === sentCount;
    hash.open(readAt(Math.max(tx.nowMs, untilMs - (sentFirstMs - firstMs))), argv, 1);
    return Number(reply) >= hash.count() && Number(reply) <= sentCount;
  });
}

function formOf(type: ValueType): CollectionForm {
  if (type === "list") {
    const list = new List();
    const read = (position: number) => {
      if (position === 0) list.standOn(0);
      else list.move(false);
      return [copyOf(list.element)];
    };
    return { collection: list, read };
  }
  if (type === "set") {
    const set = new RedisSet();
    return { collection: set, read: (position) => [readNext(set, position)] };
  }
  if (type === "hash") {
    const hash = new Hash();
    const read = (position: number) => [readNext(hash, position), copyOf(hash.value)];
    return { collection: hash, read };
  }
  const zset = new Zset();
  const read = (position: number) => {
    const member = readNext(zset, position);
    return [member, Buffer.from(String(zset.score).replace("Infinity", "inf"))];
  };
  return { collection: zset, read };
}

function readNext(collection: RedisSet | Hash | Zset, position: number): Buffer {
  if (position === 0) collection.seek(0);
  collection.next();
  return copyOf(collection.element);
}

/**
 * Writes a string with SETRANGE, and verifies it with BITCOUNT.
 * The length alone would not reveal a lost piece, which just leaves zeros.
 */
async function addString(writer: PieceWriter, { tx, record }: OpenValue): Promise<void> {
  const sizeBytes = stringSize(record);
  let bitCount = 0;
  for (let offset = 0; offset < sizeBytes; offset += STRING_PIECE_BYTES) {
    const piece = Buffer.allocUnsafe(Math.min(STRING_PIECE_BYTES, sizeBytes - offset));
    copyFromString(tx, { record, offset }, piece);
    const isLast = offset + piece.length === sizeBytes;
    if (!isLast && piece.equals(ZEROS)) continue;
    let start = 0;
    let end = piece.length;
    while (start < end - 1 && piece[start] === 0) start++;
    while (!isLast && piece[end - 1] === 0) end--;
    for (let at = start; at < end; at++) bitCount += BITS_OF_BYTE[piece[at] as number] as number;
    await writer.add(["SETRANGE", writer.into, offset + start, piece.subarray(start, end)]);
  }
  writer.expectedLength = sizeBytes;
  writer.expect(["BITCOUNT", writer.into], (reply) => reply === bitCount);
}
