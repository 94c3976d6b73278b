/**
 * The commands that build a value which is too large for one RESTORE, and the checks that the target has kept them all.
 * The commands begin by deleting the key, so they can be sent again from the start. Pages are read as commands are taken.
 */

import type { OpenValue } from "../../node/commands/keys/stored-key.ts";
import type { Collection } from "../../node/datatypes/collection.ts";
import { Hash } from "../../node/datatypes/hash.ts";
import { List } from "../../node/datatypes/list.ts";
import { RedisSet } from "../../node/datatypes/set.ts";
import { copyFromString, stringSize } from "../../node/datatypes/string.ts";
import { Zset } from "../../node/datatypes/zset.ts";
import { RECORD_HASH, RECORD_LIST, RECORD_SET, RECORD_STREAM, RECORD_STRING } from "../../node/engine/record-format.ts";
import type { View } from "../../node/engine/transaction.ts";
import { MAX_COMMAND_EXPIRY_MS } from "../../node/meta/field-expiry.ts";
import { expectCount, type Pieces } from "./batch-writer.ts";
import { buildStream } from "./stream-reader.ts";

const PIECE_ARGUMENTS = 1000;
const PIECE_BYTES = 256 * 1024;
/** Small, so that the holes of a sparse bitmap stay holes. */
const STRING_PIECE_BYTES = 16 * 1024;
const ZEROS = Buffer.alloc(STRING_PIECE_BYTES);
const BITS_OF_BYTE = Uint8Array.from({ length: 256 }, (_, byte) => byte.toString(2).replaceAll("0", "").length);

interface CollectionForm {
  readonly collection: Collection;
  /** The commands that add and count elements. */
  readonly add: string;
  readonly count: string;
  /** The arguments for the element at a position. Positions come in order, from 0. */
  readonly read: (position: number) => readonly (string | Buffer)[];
}

export function copyOf({ buf, start, end }: Pick<View, "buf" | "start" | "end">): Buffer {
  return Buffer.from(buf.subarray(start, end));
}

export function* buildInPieces(value: OpenValue): Pieces {
  const { key, record } = value;
  yield ["DEL", key];
  if (record.type === RECORD_STRING) return yield* buildString(value);
  if (record.type === RECORD_STREAM) return yield* buildStream(key, value);
  if (record.firstFieldExpiryMs !== 0) return yield* buildExpiringHash(value);
  const { collection, add, count, read } = formOf(record.type);
  collection.open(value.tx, value.argv, 1);
  const length = collection.count();
  for (let position = 0; position < length; ) {
    const command = [add, key];
    for (let sizeBytes = 0; position < length && sizeBytes < PIECE_BYTES && command.length < PIECE_ARGUMENTS; ) {
      for (const part of read(position++)) {
        command.push(part);
        sizeBytes += part.length;
      }
    }
    yield command;
  }
  return [expectCount([count, key], length)];
}

/** One command gives a field its value and its expiry, so a failover cannot leave a field that never expires. */
function* buildExpiringHash({ key, tx, argv, readAt }: OpenValue): Pieces {
  const hash = new Hash();
  hash.open(tx, argv, 1);
  hash.seek(0);
  for (let hasMore = hash.next(); hasMore; ) {
    const fields: { readonly timeMs: number; readonly pair: readonly Buffer[] }[] = [];
    for (let sizeBytes = 0; hasMore && sizeBytes < PIECE_BYTES && 2 * fields.length < PIECE_ARGUMENTS; ) {
      const [name, text] = [copyOf(hash.element), copyOf(hash.value)];
      fields.push({ timeMs: Math.min(hash.readExpiry(), MAX_COMMAND_EXPIRY_MS), pair: [name, text] });
      sizeBytes += name.length + text.length;
      hasMore = hash.next();
    }
    for (const [timeMs, group] of Map.groupBy(fields, (field) => field.timeMs)) {
      const pairs = group.flatMap(({ pair }) => pair);
      yield timeMs === 0 ? ["HSET", key, ...pairs] : ["HSETEX", key, "PXAT", timeMs, "FIELDS", group.length, ...pairs];
    }
  }
  const storedCount = hash.storedCount();
  const isRight = (reply: unknown, untilMs: number) => {
    hash.open(readAt(untilMs), argv, 1);
    return Number(reply) >= hash.count() && Number(reply) <= storedCount;
  };
  return [{ command: ["HLEN", key], isRight }];
}

function formOf(type: number): CollectionForm {
  if (type === RECORD_LIST) {
    const list = new List();
    const read = (position: number) => {
      if (position === 0) list.standOn(0);
      else list.move(false);
      return [copyOf(list.element)];
    };
    return { collection: list, add: "RPUSH", count: "LLEN", read };
  }
  if (type === RECORD_SET) {
    const set = new RedisSet();
    return { collection: set, add: "SADD", count: "SCARD", read: (position) => [readNext(set, position)] };
  }
  if (type === RECORD_HASH) {
    const hash = new Hash();
    const read = (position: number) => [readNext(hash, position), copyOf(hash.value)];
    return { collection: hash, add: "HSET", count: "HLEN", read };
  }
  const zset = new Zset();
  const read = (position: number) => {
    const member = readNext(zset, position);
    return [String(zset.score).replace("Infinity", "inf"), member];
  };
  return { collection: zset, add: "ZADD", count: "ZCARD", read };
}

function readNext(collection: RedisSet | Hash | Zset, position: number): Buffer {
  if (position === 0) collection.seek(0);
  collection.next();
  return copyOf(collection.element);
}

/** A lost piece leaves zeros and the same length, so the bits are counted too. */
function* buildString({ key, tx, record }: OpenValue): Pieces {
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
    yield ["SETRANGE", key, offset + start, piece.subarray(start, end)];
  }
  return [expectCount(["STRLEN", key], sizeBytes), expectCount(["BITCOUNT", key], bitCount)];
}
