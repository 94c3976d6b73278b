/**
 * Reads the fields of a payload of Redis's DUMP: numbers, and strings in their three forms (docs/formats/dump.md). A client can
 * forge a checksum, so the payload is untrusted. Every read is bounds-checked, and no memory is allocated just because of a
 * stated count or length. Invalid data throws RefusedPayload, which RESTORE turns into its error reply.
 * The bytes of a string that was read never change, so they may be handed to a transaction.
 */

import { ByteReader } from "../../base/bytes/byte-reader.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { ByteRange } from "../collections/collection.ts";
import { Scratch } from "../scratch.ts";
import { MAX_STRING_BYTES } from "../string/string.ts";
import { measureLzf, unpackLzf } from "./lzf.ts";

/** A payload that is damaged, or holds what cannot be stored here. Its message is the error reply. */
export class RefusedPayload extends Error {
  constructor(message: string = ERRORS.badDumpData) {
    super(message);
  }
}

export function refuseUnless(isRight: boolean): asserts isRight {
  if (!isRight) throw new RefusedPayload();
}

/** Called with a value's size so far, before memory is allocated for it. Throws if the size is too large. */
export type AdmitSize = (sizeBytes: number) => void;

const STRING_AS_LZF = 0xc3;
const scratch = new Scratch();

/** Points `out` at the decimal text of a number. */
export function spellInteger(value: number | bigint, out: ByteRange): void {
  const text = String(value);
  const start = scratch.take(text.length);
  for (let i = 0; i < text.length; i++) scratch.buf[start + i] = text.charCodeAt(i);
  out.set(scratch.buf, start, start + text.length);
}

const damaged = () => new RefusedPayload();

/** Reads the little-endian fields of Redis's encodings from `buf[start, end)`. */
export class ByteCursor extends ByteReader {
  constructor({ buf, start, end }: Pick<ByteRange, "buf" | "start" | "end">) {
    super(damaged);
    this.reset(buf, start, end);
  }

  take(size: number, out: ByteRange): void {
    const start = this.skip(size);
    out.set(this.buf, start, start + size);
  }

  /** Reads an unsigned little-endian integer of up to four bytes. */
  unsigned(size: number): number {
    return this.buf.readUIntLE(this.skip(size), size);
  }

  /** Reads a signed little-endian integer of one to four bytes, or of eight. */
  signed(size: number): number | bigint {
    return size === 8 ? this.buf.readBigInt64LE(this.skip(8)) : this.buf.readIntLE(this.skip(size), size);
  }
}

export class RdbReader extends ByteCursor {
  readonly admit: AdmitSize;
  #unpackedBytes = 0;

  constructor(range: Pick<ByteRange, "buf" | "start" | "end">, admit: AdmitSize) {
    super(range);
    this.admit = admit;
  }

  /** Returns an independent reader at the same position, so that the remaining bytes can be read twice. */
  fork(): RdbReader {
    return new RdbReader({ buf: this.buf, start: this.at, end: this.end }, this.admit);
  }

  /** Reads a length or count. Values above 2^53 lose precision, but no payload can be that large. */
  length(): number {
    return Number(this.#number());
  }

  /** Like `length`, but preserves all 64 bits. */
  exact(): bigint {
    return BigInt(this.#number());
  }

  string(out: ByteRange = new ByteRange()): ByteRange {
    const first = this.buf[this.at] as number;
    if (first < 0xc0) this.take(this.length(), out);
    else {
      refuseUnless(this.u8() <= STRING_AS_LZF);
      if (first === STRING_AS_LZF) this.#unpack(out);
      else spellInteger(this.signed(1 << (first & 3)), out);
    }
    return out;
  }

  #number(): number | bigint {
    const first = this.u8();
    if (first < 0x40) return first;
    if (first < 0x80) return ((first & 0x3f) << 8) | this.u8();
    if (first === 0x80) return this.u32();
    refuseUnless(first === 0x81);
    return this.buf.readBigUInt64BE(this.skip(8));
  }

  #unpack(out: ByteRange): void {
    const packedBytes = this.length();
    const sizeBytes = this.length();
    const start = this.skip(packedBytes);
    refuseUnless(measureLzf(this.buf, start, this.at) === sizeBytes);
    refuseUnless(sizeBytes <= MAX_STRING_BYTES);
    this.#unpackedBytes += sizeBytes;
    this.admit(this.#unpackedBytes);
    const unpacked = Buffer.allocUnsafe(sizeBytes);
    unpackLzf(this.buf, start, this.at, unpacked);
    out.set(unpacked, 0, sizeBytes);
  }
}
