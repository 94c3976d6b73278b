/**
 * Reads a value from the source with type-specific commands, whole or in pieces. It does not read streams.
 * Throws OperatingError `Refused` if the value cannot be copied, and `Changed` if it changes while it is read.
 */

import { assert } from "../../node/base/assert.ts";
import { RDB_TYPE, RdbWriter } from "../../node/base/bytes/rdb-payload.ts";
import { codeOf, OperatingError } from "../../node/base/errors.ts";
import { MAX_DOCUMENT_BYTES } from "../../node/datatypes/json/limits.ts";
import { FIELD_EXPIRY_RDB_VERSION, MAX_FIELD_EXPIRY_MS } from "../../node/meta/field-expiry.ts";
import { BLOOM_TYPE_NAME, JSON_TYPE_NAME } from "../../node/meta/module-types.ts";
import type { Command } from "../../operator/redis/command-socket.ts";
import { elementCursorOf } from "../../operator/redis/kvrocks.ts";
import type { Reply } from "../../operator/redis/reply-parser.ts";
import { itemsOf, type Server, stringsOf, unlessRefused } from "../../operator/redis/server.ts";
import { isPikaBefore4, type ServerFacts } from "../../operator/redis/survey.ts";
import { DOCUMENT_TOO_LARGE, toDocumentPayload } from "../../operator/redis/writer/documents.ts";
import { FieldExpiryReader } from "../../operator/redis/writer/field-expiries.ts";
import { type FilterChunk, scanFilter } from "../../operator/redis/writer/filter-chunks.ts";
import { type Elements, isCoreType, LENGTH_COMMANDS, type ValueType } from "../../operator/redis/writer/values.ts";
import { OLDEST_RDB_VERSION } from "./preflight.ts";

export interface SourceValue {
  readonly key: Buffer;
  readonly type: ValueType;
  /**
   * The number of elements, or a string's size in bytes. For a JSON document or a Bloom filter, an estimate in bytes.
   * 0 if unknown, as for a Kvrocks bitmap.
   */
  readonly length: number;
}

/** The size limit of the reply for one piece. Only a piece with a single element may exceed it. */
export const PIECE_BYTES = 2 * 1024 * 1024;
const MAX_PIECE_ELEMENTS = 1000;
const FIRST_PIECE_ELEMENTS = 64;
/** The size limit of any reply. It fits a hash field and its value, each of Redis's maximum string size of 512 MiB. */
export const LARGEST_REPLY_BYTES = 1025 * 1024 * 1024;
/** The size limit of a JSON.GET reply: the largest document, plus room for the RESP framing. */
const DOCUMENT_REPLY_BYTES = MAX_DOCUMENT_BYTES + 1024;
const SCAN_COMMANDS = { set: "SSCAN", hash: "HSCAN", zset: "ZSCAN" } as const;

/** Adapts the number of elements per read, so that each reply fits in PIECE_BYTES. */
export class Pacer {
  count = FIRST_PIECE_ELEMENTS;
  readonly #server: Server;
  #ceiling = MAX_PIECE_ELEMENTS;

  constructor(server: Server) {
    this.#server = server;
  }

  /** Reads one piece. Until the next call, `count` holds the number of elements that were requested. */
  async read(commandFor: (count: number) => Command): Promise<Reply> {
    this.count = Math.min(2 * this.count, this.#ceiling);
    // An oversized reply lowers `#ceiling`, the most elements per read.
    // Raise it again by 2% per read, so that a few large elements do not slow down the rest of the value.
    this.#ceiling = Math.min(Math.ceil(1.02 * this.#ceiling), MAX_PIECE_ELEMENTS);
    for (;;) {
      try {
        return await this.#server.call(commandFor(this.count), this.count > 1 ? PIECE_BYTES : LARGEST_REPLY_BYTES);
      } catch (error) {
        if (codeOf(error) !== "TooLarge" || this.count === 1) throw error;
        this.count = this.#ceiling = Math.ceil(this.count / 4);
      }
    }
  }
}

export class ValueReader {
  readonly #source: Server;
  readonly #facts: ServerFacts;
  readonly #expiries: FieldExpiryReader;

  constructor(source: Server, facts: ServerFacts) {
    this.#source = source;
    this.#facts = facts;
    this.#expiries = new FieldExpiryReader(source, facts);
  }

  /** Returns the key's type and length, or undefined if the key does not exist. */
  async describe(key: Buffer): Promise<SourceValue | undefined> {
    const type = await this.#readType(key);
    if (type === "none") return undefined;
    // Treat a Kvrocks bitmap as a string of unknown length. GET works on that type, but STRLEN does not.
    if (type === "bitmap") return { key, type: "string", length: 0 };
    if (type === "hyperloglog")
      throw new OperatingError("Refused", "Kvrocks has no command that exports a HyperLogLog");
    if (type === JSON_TYPE_NAME) return { key, type: "document", length: await this.#estimateBytes(key) };
    if (type === BLOOM_TYPE_NAME) {
      const { product } = this.#facts;
      if (product === "Pika cluster") return { key, type: "filter", length: await this.#estimateBytes(key) };
      throw new OperatingError("Refused", `a Bloom filter of ${product} has a layout that only ${product} reads`);
    }
    if (!isCoreType(type)) throw new OperatingError("Refused", `the type '${type}' is not supported`);
    return { key, type, length: Number(await this.#source.call([LENGTH_COMMANDS[type], key])) };
  }

  /**
   * Reads all elements with one command. Returns an empty array if the key does not exist.
   * Returns undefined for a value that is too large, a stream or a Bloom filter.
   */
  async readWhole({ key, type, length }: SourceValue, maxBytes: number): Promise<Elements | undefined> {
    const isText = type === "string" || type === "document";
    if (type === "stream" || type === "filter" || length > (isText ? maxBytes : MAX_PIECE_ELEMENTS)) return undefined;
    const commands = {
      string: ["GET", key],
      document: ["JSON.GET", key],
      list: ["LRANGE", key, 0, -1],
      set: ["SMEMBERS", key],
      hash: ["HGETALL", key],
      zset: ["ZRANGE", key, 0, -1, "WITHSCORES"],
    };
    try {
      if (type === "zset" && this.#facts.product === "Pika") return await this.#scanWhole(key, maxBytes);
      const reply = await this.#source.call(commands[type], maxBytes);
      const elements = reply === null ? [] : stringsOf(isText ? [reply] : reply);
      return type === "hash" ? await this.#expiries.addTo(key, elements) : elements;
    } catch (error) {
      if (codeOf(error) === "TooLarge") return undefined;
      throw error;
    }
  }

  /** Yields the value in pieces. An element can appear twice, as with SCAN. A JSON document is a single piece. */
  async *readPieces(value: SourceValue): AsyncGenerator<Elements> {
    const { key, type } = value;
    if (type === "string" && this.#facts.product === "Kvrocks") return yield* this.#readAtOnce(key);
    if (type === "document") {
      const text = await this.readDocument(key);
      if (text !== undefined) yield [text];
      return;
    }
    if (type === "string" || type === "list") return yield* this.#readRanges({ ...value, type });
    assert(type !== "stream" && type !== "filter", "a stream or a filter is not read as elements");
    const pacer = new Pacer(this.#source);
    let cursor: Buffer = Buffer.from("0");
    do {
      const [next, items] = itemsOf(await pacer.read((count) => [SCAN_COMMANDS[type], key, cursor, "COUNT", count]));
      const elements = stringsOf(items);
      const piece = type === "hash" ? await this.#expiries.addTo(key, elements) : elements;
      if (piece.length > 0) yield piece;
      const lastOfFullPage = elements[(pacer.count - 1) * (type === "set" ? 1 : 2)];
      cursor = next as Buffer;
      if (this.#facts.product === "Kvrocks" && lastOfFullPage) cursor = elementCursorOf(cursor, lastOfFullPage);
    } while (String(cursor) !== "0");
  }

  /** Returns a JSON document's text, or undefined if the key does not exist. */
  async readDocument(key: Buffer): Promise<Buffer | undefined> {
    const text = await this.#source.call(["JSON.GET", key], DOCUMENT_REPLY_BYTES).catch((error: unknown) => {
      throw codeOf(error) === "TooLarge" ? new OperatingError("Refused", DOCUMENT_TOO_LARGE) : error;
    });
    return text === null ? undefined : stringsOf([text])[0];
  }

  /**
   * Yields a Bloom filter in chunks. Together they contain every item that the filter had when reading began, unless a client
   * replaces the filter meanwhile. To catch most replacements, it throws `Changed` if BF.CARD decreases.
   */
  readChunks(key: Buffer): AsyncGenerator<FilterChunk> {
    let itemCount = 0;
    return scanFilter(key, async (command) => {
      const [reply, count] = await Promise.all([
        this.#source.call(command, PIECE_BYTES),
        this.#source.call(["BF.CARD", key]),
      ]);
      if (Number(count) < itemCount) throw new OperatingError("Changed", "the filter was replaced while it was read");
      itemCount = Number(count);
      return reply;
    });
  }

  /** Returns the key's MEMORY USAGE, or 0 if the source does not report it. */
  async #estimateBytes(key: Buffer): Promise<number> {
    if (this.#facts.product === "Kvrocks") return 0;
    return Number((await unlessRefused(this.#source.call(["MEMORY", "USAGE", key]))) ?? 0);
  }

  /**
   * Reads a Kvrocks string with one GET, and yields it in pieces.
   * GETRANGE is avoided, because Kvrocks reads the whole string for each call, and does not support it on bitmaps.
   */
  async *#readAtOnce(key: Buffer): AsyncGenerator<Elements> {
    const value = await this.#source.call(["GET", key], LARGEST_REPLY_BYTES);
    if (!Buffer.isBuffer(value)) return;
    let at = 0;
    do {
      yield [value.subarray(at, at + PIECE_BYTES / 2)];
      at += PIECE_BYTES / 2;
    } while (at < value.length);
  }

  /**
   * Reads a sorted set with one ZSCAN. This works around two bugs in the ZRANGE of the original Pika: it skips members with the
   * score -inf, and it pads the reply with members of another sorted set.
   */
  async #scanWhole(key: Buffer, maxBytes: number): Promise<Elements | undefined> {
    const [next, items] = itemsOf(await this.#source.call(["ZSCAN", key, 0, "COUNT", MAX_PIECE_ELEMENTS], maxBytes));
    return String(next) === "0" ? stringsOf(items) : undefined;
  }

  /**
   * Reads a string with GETRANGE, or a list with LRANGE, piece by piece. Concurrent pushes and pops would shift the indexes.
   * To catch most of those, it checks the length after each piece, and throws `Changed` if it differs.
   */
  async *#readRanges({
    key,
    type,
    length,
  }: SourceValue & { readonly type: "string" | "list" }): AsyncGenerator<Elements> {
    const pacer = new Pacer(this.#source);
    for (let at = 0; at < length; at += type === "list" ? pacer.count : PIECE_BYTES / 2) {
      const piece =
        type === "list"
          ? await pacer.read((count) => ["LRANGE", key, at, at + count - 1])
          : [await this.#source.call(["GETRANGE", key, at, at + PIECE_BYTES / 2 - 1], PIECE_BYTES)];
      if ((await this.#source.call([LENGTH_COMMANDS[type], key])) !== length || itemsOf(piece).length === 0) {
        throw new OperatingError("Changed", `the ${type} changes faster than it can be copied in pieces`);
      }
      yield stringsOf(piece);
    }
  }

  /**
   * Returns the key's type. Throws if the key has values of several types, which the original Pika allows before version 4.
   * There, TYPE reports only one of them and never a stream, so the other types must be probed.
   */
  async #readType(key: Buffer): Promise<string> {
    const reportedType = String(await this.#source.call(["TYPE", key]));
    // Pika 4 reports the type of a stream as `streams`.
    if (!isPikaBefore4(this.#facts)) return reportedType === "streams" ? "stream" : reportedType;
    // Check whether the key also has values of other types, with LLEN, HLEN and so on.
    // Strings need no check, because TYPE answers `string` whenever the key has one. STRLEN would also miss an empty string.
    const others = Object.entries(LENGTH_COMMANDS).filter(([type]) => type !== "string" && type !== reportedType);
    const lengths = await Promise.all(others.map(([, name]) => unlessRefused(this.#source.call([name, key]))));
    const found = others.filter((_, index) => Number(lengths[index]) > 0).map(([type]) => type);
    const types = reportedType === "none" ? found : [reportedType, ...found];
    if (types.length > 1) throw new OperatingError("Refused", `it has several types at once: ${types.join(", ")}`);
    return types[0] ?? "none";
  }
}

/** Returns the memory to reserve for reading a value in pieces. */
export function pieceBudgetOf(type: ValueType): number {
  return type === "document" ? 2 * MAX_DOCUMENT_BYTES : 4 * PIECE_BYTES;
}

/** Encodes a value for RESTORE, which creates a key and its expiry atomically. Scores are kept in the source's text form. */
export function toPayload(type: ValueType, elements: Elements): Buffer {
  if (type === "document") return toDocumentPayload(elements[0] as Buffer);
  if (elements.expiries !== undefined) return toExpiringHash(elements, elements.expiries);
  const writer = new RdbWriter(type === "zset" ? RDB_TYPE.zsetWithTexts : RDB_TYPE[type as "string"]);
  if (type !== "string") writer.length(type === "hash" || type === "zset" ? elements.length / 2 : elements.length);
  for (const [index, element] of elements.entries()) {
    if (type !== "zset" || index % 2 === 0) writer.string(element);
    else {
      writer.bytes.u8(element.length);
      writer.bytes.raw(element, 0, element.length);
    }
  }
  return writer.finish(OLDEST_RDB_VERSION);
}

/** Encodes a hash with field expiries in the format of Redis 7.4, which older versions and Valkey refuse. */
function toExpiringHash(pairs: Elements, expiries: readonly number[]): Buffer {
  const writer = new RdbWriter(RDB_TYPE.hashWithExpiries);
  const times = expiries.map((timeMs) => Math.min(timeMs, MAX_FIELD_EXPIRY_MS));
  const firstMs = Math.min(...times.filter((timeMs) => timeMs !== 0));
  writer.fixed(BigInt(firstMs));
  writer.length(times.length);
  for (const [index, timeMs] of times.entries()) {
    writer.length(timeMs === 0 ? 0 : timeMs - firstMs + 1);
    writer.string(pairs[2 * index] as Buffer);
    writer.string(pairs[2 * index + 1] as Buffer);
  }
  return writer.finish(FIELD_EXPIRY_RDB_VERSION);
}
