/**
 * Hashes the payload of a record (docs/formats/keys.md, "Record value"). An inline value is hashed as the elements that its
 * trees would have, so both forms of the same value give the same hash.
 */

import type { ByteReader } from "../../base/bytes/byte-reader.ts";
import { type HashKey, hash32 } from "../../base/bytes/hash.ts";
import {
  FIELD_EXPIRY_BYTES,
  RECORD_HASH,
  RECORD_LIST,
  RECORD_SET,
  RECORD_STREAM,
  RECORD_ZSET,
  storesBytes,
} from "../../engine/format/record-format.ts";
import { BYTES, KEYED, LIST } from "../../engine/trees/page.ts";
import type { HashWriter } from "./hash-writer.ts";
import type { StoredSlot } from "./stored-slot.ts";
import { damaged, type Element, NO_BYTES, StoredTree } from "./stored-tree.ts";
import { hashStream } from "./stream-hash.ts";

const SCORE_BYTES = 8;

export interface StoredValue {
  readonly slot: StoredSlot;
  readonly type: number;
  readonly payload: ByteReader;
  /** Whether this is an inline hash whose field values each begin with an expiry time. */
  readonly hasExpiries?: boolean;
}

export function hashInline(out: HashWriter, value: StoredValue): void {
  const { type, payload } = value;
  if (storesBytes(type)) {
    out.field(payload.raw(payload.remaining));
    return;
  }
  for (const elements of readAsTrees(value)) {
    out.number(elements.length);
    for (const element of elements) for (const bytes of element) out.field(bytes);
  }
  payload.finish();
}

export async function hashTrees(out: HashWriter, { slot, type, payload }: StoredValue): Promise<void> {
  if (type === RECORD_STREAM) return await hashStream(out, slot, payload);
  const kind = storesBytes(type) ? BYTES : type === RECORD_LIST ? LIST : KEYED;
  do {
    const tree = new StoredTree(slot, kind, payload);
    out.number(tree.count);
    await tree.forEach(out.throttle, ([key, value]) => {
      if (kind === BYTES) return void out.raw(value);
      return out.longField(key)?.then(() => out.longField(value)) ?? out.longField(value);
    });
  } while (payload.remaining > 0);
}

/**
 * Converts a collection that is stored inline in its record to the form that it would have in B+trees.
 * Returns one list of elements for each tree, in that tree's order.
 */
function readAsTrees({ slot: { hashKey }, type, payload, hasExpiries }: StoredValue): Element[][] {
  const readAll = (read: () => Element): Element[] => Array.from({ length: payload.count(1) }, read);
  const byHash = (elements: Element[]): Element[] =>
    elements.map(([name, value]): Element => [withHash(hashKey, name), value]).sort(([a], [b]) => a.compare(b));
  switch (type) {
    case RECORD_LIST:
      return [readAll(() => [NO_BYTES, payload.bytes()])];
    case RECORD_HASH: {
      const fields = byHash(readAll(() => [payload.bytes(), payload.bytes()]));
      return hasExpiries ? splitExpiries(fields) : [fields];
    }
    case RECORD_SET:
      return [readAll(() => [withHash(hashKey, payload.bytes()), NO_BYTES])];
    case RECORD_ZSET: {
      const scored = readAll(() => [payload.raw(SCORE_BYTES), payload.bytes()]);
      return [
        byHash(scored.map(([score, member]) => [member, score])),
        scored.map((pair) => [Buffer.concat(pair), NO_BYTES]),
      ];
    }
    default:
      throw damaged(`an inline record of type ${type}`);
  }
}

/**
 * Splits the fields of an inline hash, whose values are prefixed with their expiries, into the elements of two trees.
 * One tree has the values, and the other has the expiries (datatypes/collections/field-expiry-tree.ts).
 */
function splitExpiries(fields: readonly Element[]): Element[][] {
  if (fields.some(([, value]) => value.length < FIELD_EXPIRY_BYTES)) throw damaged("a field without its expiry");
  const expiries = fields.flatMap(([key, value]): Element[] => {
    const time = value.subarray(0, FIELD_EXPIRY_BYTES);
    if (time.every((byte) => byte === 0)) return [];
    return [
      [Buffer.concat([Buffer.of(0), time, key]), NO_BYTES],
      [Buffer.concat([Buffer.of(1), key]), time],
    ];
  });
  return [
    fields.map(([key, value]) => [key, value.subarray(FIELD_EXPIRY_BYTES)]),
    expiries.sort(([a], [b]) => a.compare(b)),
  ];
}

function withHash(hashKey: HashKey, name: Buffer): Buffer {
  const key = Buffer.allocUnsafe(4 + name.length);
  key.writeUInt32BE(hash32(hashKey, name, 0, name.length) >>> 0);
  name.copy(key, 4);
  return key;
}
