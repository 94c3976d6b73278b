/**
 * Turns a cache entry into database writes (docs/formats/keys.md).
 * If a record or one of its fields has an expiry, the record also gets an entry in the expiry index, unless it keeps an earlier one.
 * The index entry of a previous expiry is deleted separately, through the slot's `staleExpiryKeys`.
 * An approximate slot has no expiry index, because each blind write would leave a stale entry in it.
 */

import { hash32 } from "../../base/bytes/hash.ts";
import { isGuardedRecord, isLongRecord } from "../counts/approximation.ts";
import { bodyKey, expiryKey, rawPageKey, recordKey } from "../format/key-codec.ts";
import { keyspaceOf } from "../format/keyspace-salt.ts";
import { recordDueMs } from "../format/record-format.ts";
import { encodeHead } from "../long-records/head.ts";
import { type BatchOutput, putRecord } from "../long-records/record-writer.ts";
import type { FrozenSet } from "../slot-space.ts";
import {
  ENTRY_HEADER_BYTES,
  FLAG_ABSENT,
  FLAG_MAPPED,
  FLAG_NEW_BODY,
  FLAG_PAGE,
  FLAG_WAS_LONG,
  KEY_LENGTH_MASK,
  WORD_DIRTY_POSITION,
  WORD_FLAGS,
  WORD_HASH,
  WORD_LENGTH,
} from "./cache-entry.ts";
import { loadMap } from "./long-entries.ts";
import type { Ref, Slab } from "./slab.ts";

const NOTHING = Buffer.alloc(0);

/** Adds the database writes for the entry at `ref` to `out`, which copies their bytes. */
export function encodeEntry(
  slab: Slab,
  ref: Ref,
  target: {
    readonly frozen: FrozenSet;
    readonly out: BatchOutput;
  },
): void {
  const { buf, words } = slab.chunkOf(ref);
  const at = slab.wordOf(ref);
  const flags = words[at + WORD_FLAGS] as number;
  const start = (at << 2) + ENTRY_HEADER_BYTES;
  const end = start + (flags & KEY_LENGTH_MASK);
  const hash = (words[at + WORD_HASH] as number) >>> 0;
  const { frozen, out } = target;
  const { generation } = frozen.record;
  const range = { buf, start, end };
  const key = flags & FLAG_PAGE ? rawPageKey(generation, range) : keyOfRecord(frozen, hash, range);
  if (flags & FLAG_ABSENT) {
    out.delete(key);
    if (flags & FLAG_WAS_LONG) out.delete(bodyKey(key));
    return;
  }
  const value = buf.subarray(end, end + (words[at + WORD_LENGTH] as number));
  if (flags & FLAG_PAGE) {
    out.put(key, value);
    return;
  }
  if (flags & FLAG_MAPPED) out.put(key, encodeHead(value, loadMap(slab, ref)));
  else if (putRecord(out, key, value)) words[at + WORD_FLAGS] = flags | FLAG_NEW_BODY;
  else if (flags & (FLAG_WAS_LONG | FLAG_NEW_BODY)) {
    words[at + WORD_FLAGS] = (flags & ~FLAG_NEW_BODY) | FLAG_WAS_LONG;
    out.delete(bodyKey(key));
  }
  const expireAtMs = recordDueMs(buf, end);
  if (expireAtMs !== 0 && expireAtMs < frozen.nextExpiryMs) frozen.nextExpiryMs = expireAtMs;
  const { approximation: stored } = frozen.record;
  if (stored !== undefined) {
    const facts = { hash, isGuarded: isGuardedRecord(buf, end), isLong: isLongRecord(value.length), dueMs: expireAtMs };
    frozen.approximation?.noteEncoded(stored, facts);
  } else if (expireAtMs !== 0 && !frozen.list.keepsEntry(words[at + WORD_DIRTY_POSITION] as number))
    out.put(expiryKey(generation, { expireAtMs, hash }, range), NOTHING);
}

function keyOfRecord(
  { record, hashKey }: FrozenSet,
  saltedHash: number,
  key: { readonly buf: Buffer; readonly start: number; readonly end: number },
): Buffer {
  // The database key needs the unsalted hash, which usually means hashing the key again.
  // Skip that if the slot has no database map. Its dirty records are then all in key space 0, whose salt is 0.
  const hash = record.databases === undefined ? saltedHash : hash32(hashKey, key.buf, key.start, key.end);
  return recordKey({ generation: record.generation, keyspace: keyspaceOf(saltedHash, hash) }, hash, key);
}
