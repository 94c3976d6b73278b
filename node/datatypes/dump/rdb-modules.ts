/**
 * The value of a module's type in a DUMP payload or an RDB file (RDB type 7, docs/formats/dump.md):
 *
 *   module id · fields, each a tag and its value · the tag 0
 *
 * The id and the tags use RDB's length encoding. The id has nine characters of 6 bits, then 10 bits for the version of the type's
 * encoding. Example: the document `1` as `ReJSON-RL` version 3 → 81 45 e2 52 38 df 91 2c 03 05 c0 01 00.
 */

import { assert } from "../../base/assert.ts";
import { RDB_TYPE, RdbWriter } from "../../base/bytes/rdb-payload.ts";
import type { ByteRange } from "../collections/collection.ts";
import { type RdbReader, refuseUnless } from "./rdb-reader.ts";

export interface ModuleId {
  /** The type's name as TYPE shows it. It has nine characters. */
  readonly name: string;
  /** The version of the type's encoding, from 0 to 1023. */
  readonly version: number;
}

const NAME_DIGITS = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
const NAME_LENGTH = 9;
const VERSION_BITS = 10n;
const TAG = { end: 0, unsigned: 2, double: 4, string: 5 } as const;

export function decodeModuleId(id: bigint): ModuleId {
  let name = "";
  for (let bits = id >> VERSION_BITS; name.length < NAME_LENGTH; bits >>= 6n) {
    name = NAME_DIGITS[Number(bits & 63n)] + name;
  }
  return { name, version: Number(BigInt.asUintN(Number(VERSION_BITS), id)) };
}

function encodeModuleId({ name, version }: ModuleId): bigint {
  assert(name.length === NAME_LENGTH, "the name of a module's type has nine characters");
  let bits = 0n;
  for (const character of name) bits = (bits << 6n) | BigInt(NAME_DIGITS.indexOf(character));
  return (bits << VERSION_BITS) | BigInt(version);
}

/** Reads a module's fields in order. Every method throws RefusedPayload where the next field is of another kind. */
export class ModuleReader {
  readonly id: ModuleId;
  /** The underlying RDB reader. Callers can use `rdb.admit` to check that the node has enough memory for a value. */
  readonly rdb: RdbReader;

  /** @param rdb a reader positioned just after the type byte. */
  constructor(rdb: RdbReader) {
    this.rdb = rdb;
    this.id = decodeModuleId(rdb.exact());
  }

  /** Reads an unsigned integer. Values above 2^53 lose precision. */
  unsigned(): number {
    return this.#expect(TAG.unsigned).length();
  }

  double(): number {
    const rdb = this.#expect(TAG.double);
    return rdb.buf.readDoubleLE(rdb.skip(8));
  }

  /** Reads a string. Its bytes never change, so they can be passed to a transaction. */
  string(): ByteRange {
    return this.#expect(TAG.string).string();
  }

  /** Checks that no field is left. */
  end(): void {
    this.#expect(TAG.end);
  }

  #expect(tag: number): RdbReader {
    refuseUnless(this.rdb.length() === tag);
    return this.rdb;
  }
}

/** Writes a payload's type byte and a module's fields. */
export class ModuleWriter {
  readonly #rdb = new RdbWriter(RDB_TYPE.module);

  constructor(id: ModuleId) {
    this.#rdb.length(encodeModuleId(id));
  }

  /** Preallocates `sizeBytes` for the fields that follow, so that the buffer is not copied repeatedly as it grows. */
  reserve(sizeBytes: number): void {
    this.#rdb.bytes.reserve(sizeBytes);
  }

  unsigned(value: number): void {
    this.#rdb.length(TAG.unsigned);
    this.#rdb.length(value);
  }

  double(value: number): void {
    this.#rdb.length(TAG.double);
    this.#rdb.double(value);
  }

  string(buf: Buffer, start = 0, end = buf.length): void {
    this.#rdb.length(TAG.string);
    this.#rdb.string(buf, start, end);
  }

  /** Begins a string field. The caller must then pass exactly `sizeBytes` bytes to `raw`. */
  beginString(sizeBytes: number): void {
    this.#rdb.length(TAG.string);
    // Reserve one extra byte for the end tag. Otherwise appending the tag could grow the buffer, and copy the long string.
    this.#rdb.beginString(sizeBytes, 1);
  }

  raw(buf: Buffer, start: number, end: number): void {
    this.#rdb.bytes.raw(buf, start, end);
  }

  /** Ends the value. The result lacks only the payload's footer. */
  end(): RdbWriter {
    this.#rdb.length(TAG.end);
    return this.#rdb;
  }
}
