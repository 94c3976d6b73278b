/**
 * Declarative payload layouts. A payload's fields are listed once, in order, and its encoder, decoder, type and count checks are
 * derived from that list. docs/formats/peer-wire.md defines the kinds of fields.
 * A `record` costs about 70 ns more per field than a specialized codec.
 * So the hot messages have their own codecs: forwards, log entries, their acknowledgements, and publications.
 *
 * Example: `record({ table: U32, slots: list(U16) })` writes slot 3 of table 1 as `00 00 00 01  01  00 03`.
 */

import { assert } from "../base/assert.ts";
import type { TableId } from "../meta/ids.ts";
import type { MessageCodec } from "./message-codec.ts";
import { protocolError } from "./protocol-error.ts";

export interface Layout<T> extends MessageCodec<T> {
  /** The minimum encoded size. `list` uses it to refuse a count that the payload cannot hold. */
  readonly leastBytes: number;
}

export type ValueOf<L> = L extends Layout<infer T> ? T : never;

export const U8: Layout<number> = { leastBytes: 1, write: (out, n) => out.u8(n), read: (input) => input.u8() };
export const U16: Layout<number> = { leastBytes: 2, write: (out, n) => out.u16(n), read: (input) => input.u16() };
export const U32: Layout<number> = { leastBytes: 4, write: (out, n) => out.u32(n), read: (input) => input.u32() };
export const U64: Layout<number> = { leastBytes: 8, write: (out, n) => out.u64(n), read: (input) => input.u64() };
export const TABLE_ID = U32 as Layout<TableId>;
export const VARINT: Layout<number> = {
  leastBytes: 1,
  write: (out, n) => out.varint(n),
  read: (input) => input.varint(),
};
export const ID128: Layout<string> = {
  leastBytes: 16,
  write: (out, id) => out.id128(id),
  read: (input) => input.id128(),
};
export const TEXT: Layout<string> = {
  leastBytes: 1,
  write: (out, text) => out.text(text),
  read: (input) => input.text(),
};

/** Length-prefixed bytes. They are read as a view of the payload. */
export const BYTES: Layout<Buffer> = {
  leastBytes: 1,
  write: (out, bytes) => out.bytes(bytes, 0, bytes.length),
  read: (input) => input.bytes(),
};

/** Length-prefixed bytes, like BYTES on the wire, but decoded to a latin1 string with one character for each byte. */
export const LATIN1: Layout<string> = {
  leastBytes: 1,
  write(out, text) {
    out.varint(text.length);
    out.reserve(text.length);
    out.length += out.buf.write(text, out.length, "latin1");
  },
  read: (input) => input.bytes().toString("latin1"),
};

export const BOOLEAN: Layout<boolean> = {
  leastBytes: 1,
  write: (out, isTrue) => out.u8(Number(isTrue)),
  read(input) {
    const byte = input.u8();
    if (byte > 1) throw protocolError(`the byte ${byte} for yes or no`);
    return byte === 1;
  },
};

/** Exactly `sizeBytes` bytes, without a length prefix. They are read as a view of the payload. */
export function fixedBytes(sizeBytes: number): Layout<Buffer> {
  return {
    leastBytes: sizeBytes,
    write: (out, bytes) => out.raw(bytes, 0, sizeBytes),
    read: (input) => input.raw(sizeBytes),
  };
}

/**
 * Encodes an enum as one byte: `first` plus the value's index in `names`.
 * To keep the encoding stable, add new names only at the end, and never remove a name.
 */
export function oneOf<const N extends string>(what: string, names: readonly N[], first = 0): Layout<N> {
  return {
    leastBytes: 1,
    write: (out, name) => out.u8(first + names.indexOf(name)),
    read(input) {
      const number = input.u8();
      const name = names[number - first];
      if (name === undefined) throw protocolError(`the unknown ${what} ${number}`);
      return name;
    },
  };
}

/** One byte whose bits are the booleans `names`, from the lowest bit on. */
export function flags<const N extends string>(names: readonly N[]): Layout<Readonly<Record<N, boolean>>> {
  return {
    leastBytes: 1,
    write: (out, value) => out.u8(names.reduce((byte, name, bit) => byte | (Number(value[name]) << bit), 0)),
    read(input) {
      const byte = input.u8();
      if (byte >> names.length !== 0) throw protocolError(`unknown flags beside ${names.join(", ")}`);
      return Object.fromEntries(names.map((name, bit) => [name, ((byte >> bit) & 1) === 1])) as Record<N, boolean>;
    },
  };
}

/** The fields one after the other, in the order in which they are written in the source. */
export function record<F extends Record<string, Layout<unknown>>>(
  fields: F,
): Layout<{ readonly [K in keyof F]: ValueOf<F[K]> }> {
  const parts = Object.entries(fields).map(([name, layout]) => ({ name, layout }));
  return {
    leastBytes: parts.reduce((sum, { layout }) => sum + layout.leastBytes, 0),
    write(out, value) {
      for (const { name, layout } of parts) layout.write(out, value[name]);
    },
    read(input) {
      const value: Record<string, unknown> = {};
      for (const { name, layout } of parts) value[name] = layout.read(input);
      return value as { [K in keyof F]: ValueOf<F[K]> };
    },
  };
}

/** The fields of `first` and then those of `second`, as one object. */
export function joined<A extends object, B extends object>(first: Layout<A>, second: Layout<B>): Layout<A & B> {
  return {
    leastBytes: first.leastBytes + second.leastBytes,
    write(out, value) {
      first.write(out, value);
      second.write(out, value);
    },
    read: (input) => ({ ...first.read(input), ...second.read(input) }),
  };
}

/** Encodes an optional value as a boolean, followed by the value if the boolean is true. */
export function optional<T>(field: Layout<T>): Layout<T | undefined> {
  return {
    leastBytes: 1,
    write(out, value) {
      BOOLEAN.write(out, value !== undefined);
      if (value !== undefined) field.write(out, value);
    },
    read: (input) => (BOOLEAN.read(input) ? field.read(input) : undefined),
  };
}

/** The field, followed by unused bytes. They are written as zeros, and skipped when they are read. */
export function padded<T>(field: Layout<T>, paddingBytes: number): Layout<T> {
  return {
    leastBytes: field.leastBytes + paddingBytes,
    write(out, value) {
      field.write(out, value);
      for (let i = 0; i < paddingBytes; i++) out.u8(0);
    },
    read(input) {
      const value = field.read(input);
      input.skip(paddingBytes);
      return value;
    },
  };
}

/** A varint count, followed by that many items. */
export function list<T>(item: Layout<T>, maxCount = Number.POSITIVE_INFINITY): Layout<readonly T[]> {
  assert(item.leastBytes > 0, "an item takes at least one byte, so that a payload bounds their number");
  return {
    leastBytes: 1,
    write(out, items) {
      out.varint(items.length);
      for (const value of items) item.write(out, value);
    },
    read(input) {
      const count = input.count(item.leastBytes);
      if (count > maxCount) throw protocolError(`a list of ${count} items where ${maxCount} are allowed`);
      const items: T[] = [];
      for (let i = 0; i < count; i++) items.push(item.read(input));
      return items;
    },
  };
}

/** Items without a count, up to the end of the payload. */
export function untilEnd<T>(item: Layout<T>): Layout<readonly T[]> {
  assert(item.leastBytes > 0, "an item takes at least one byte, so that a payload bounds their number");
  return {
    leastBytes: 0,
    write(out, items) {
      for (const value of items) item.write(out, value);
    },
    read(input) {
      const items: T[] = [];
      while (input.remaining > 0) items.push(item.read(input));
      return items;
    },
  };
}
