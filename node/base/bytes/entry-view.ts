/**
 * EntryView refers to a key and its value by their offsets in a larger buffer. It creates Buffers for them only on demand,
 * because creating a Buffer costs more than copying a small entry. The functions here accept any Entry, and use the offsets
 * directly if it is an EntryView.
 */

import type { ByteReader } from "./byte-reader.ts";
import type { ByteWriter } from "./byte-writer.ts";

export interface Entry {
  readonly key: Buffer;
  readonly value: Buffer;
}

export class EntryView implements Entry {
  readonly buf: Buffer;
  readonly keyStart: number;
  readonly keyEnd: number;
  readonly valueStart: number;
  readonly valueEnd: number;
  #key: Buffer | undefined;
  #value: Buffer | undefined;

  constructor(buf: Buffer, keyStart: number, keyEnd: number, valueStart: number, valueEnd: number) {
    this.buf = buf;
    this.keyStart = keyStart;
    this.keyEnd = keyEnd;
    this.valueStart = valueStart;
    this.valueEnd = valueEnd;
  }

  get key(): Buffer {
    this.#key ??= this.buf.subarray(this.keyStart, this.keyEnd);
    return this.#key;
  }

  get value(): Buffer {
    this.#value ??= this.buf.subarray(this.valueStart, this.valueEnd);
    return this.#value;
  }
}

/** Returns the size of the key plus the value, in bytes. */
export function sizeOfEntry(entry: Entry): number {
  if (entry instanceof EntryView) return entry.keyEnd - entry.keyStart + entry.valueEnd - entry.valueStart;
  return entry.key.length + entry.value.length;
}

export function withoutKeyPrefix(entry: Entry, prefixBytes: number): Entry {
  if (!(entry instanceof EntryView)) return { key: entry.key.subarray(prefixBytes), value: entry.value };
  return new EntryView(entry.buf, entry.keyStart + prefixBytes, entry.keyEnd, entry.valueStart, entry.valueEnd);
}

/** Writes the key and the value, each prefixed with its length as a varint. */
export function writeEntry(out: ByteWriter, entry: Entry): void {
  if (entry instanceof EntryView) {
    out.bytes(entry.buf, entry.keyStart, entry.keyEnd);
    out.bytes(entry.buf, entry.valueStart, entry.valueEnd);
  } else {
    out.bytes(entry.key, 0, entry.key.length);
    out.bytes(entry.value, 0, entry.value.length);
  }
}

/** Reads what `writeEntry` writes. */
export function readEntry(input: ByteReader): EntryView {
  const keyStart = input.skip(input.byteLength());
  const keyEnd = input.at;
  const valueStart = input.skip(input.byteLength());
  return new EntryView(input.buf, keyStart, keyEnd, valueStart, input.at);
}
