/**
 * Reads the cached records of some slots for the warming of another replica, in short steps (docs/decisions/0021-who-leads.md#warm-hand-overs).
 * The first pass over the slab returns the recently used records, and the second pass all that the first one has left.
 *
 * Invariants
 * 1. A result's values, database numbers and log position are read in one turn, between two commands.
 * 2. Only records that are equal on all replicas are returned (`isPortable`), and none of an abandoned key space.
 * 3. The walk marks no entry as used. It may miss or repeat an entry that the cache adds or moves meanwhile.
 */

import { assert } from "../../base/assert.ts";
import { ByteWriter } from "../../base/bytes/byte-writer.ts";
import { hash32 } from "../../base/bytes/hash.ts";
import { DATABASE_COUNT } from "../../meta/tables/databases.ts";
import { openWarmRecords, readWarmRecord, writeWarmRecord } from "../../wire/replication/warming.ts";
import { FLAG_ABSENT, FLAG_AWAITED, FLAG_PAGE, FLAG_REFERENCED, WORD_GENERATION } from "../cache/cache-entry.ts";
import type { RecordCache } from "../cache/record-cache.ts";
import type { Ref } from "../cache/slab.ts";
import { NO_DATABASE } from "../format/database-map.ts";
import { keyspaceOf } from "../format/keyspace-salt.ts";
import type { AppliedPosition } from "../format/slot-record.ts";
import type { SlotSpace } from "../slot-space.ts";
import { View } from "../transaction.ts";
import { findHash, isPortable } from "./portable-records.ts";

/** The most slab items that one step examines, which takes some hundred µs. */
const STEP_ITEMS = 16 * 1024;
const PASS_COUNT = 2;
/** The most bytes that a record's tag and lengths take. */
const FRAMING_BYTES = 8;

/** Packed records of one slot (wire/replication/warming.ts), as of the log entry at `position`. */
export interface HotRecords {
  readonly space: SlotSpace;
  readonly position: AppliedPosition;
  readonly records: Buffer;
  readonly count: number;
}

export class HotWalk {
  /** The slots whose records are wanted. The caller may remove slots at any time. */
  readonly spaces: Set<SlotSpace>;
  readonly #cache: RecordCache;
  /** For each chunk of the slab, one bit for each item that the first pass has returned. */
  readonly #returned = new WeakMap<object, Uint8Array>();
  readonly #key = new View();
  readonly #value = new View();
  readonly #changedBytesBefore: number;
  #pass = 0;
  #chunk = 1;
  #item = 0;

  constructor(cache: RecordCache, spaces: Iterable<SlotSpace>) {
    this.#cache = cache;
    this.spaces = new Set(spaces);
    this.#changedBytesBefore = cache.dirty.changedBytes;
  }

  get isDone(): boolean {
    return this.#pass === PASS_COUNT || this.spaces.size === 0;
  }

  /** How much of the walk is done, from 0 to 1. */
  get share(): number {
    return this.isDone ? 1 : (this.#pass + Math.min(1, this.#chunk / this.#cache.slab.chunks.length)) / PASS_COUNT;
  }

  /** The bytes that were written on this node since the walk began, as a share of its cache. */
  get writtenShare(): number {
    return (this.#cache.dirty.changedBytes - this.#changedBytesBefore) / this.#cache.limitBytes;
  }

  /** Returns the next records, about `maxBytes` at most. A step may find none although the walk is not done. */
  next(maxBytes: number): HotRecords[] {
    const { chunks } = this.#cache.slab;
    const found = new Map<SlotSpace, Ref[]>();
    let sizeBytes = 0;
    for (let steps = 0; steps < STEP_ITEMS && sizeBytes < maxBytes && !this.isDone; steps++) {
      const chunk = chunks[this.#chunk];
      if (chunk === undefined || this.#item >= chunk.startedCount) {
        this.#leaveChunk();
        continue;
      }
      const item = this.#item++;
      const at = (item * chunk.itemBytes) >>> 2;
      const flags = chunk.words[at] as number;
      // An allocated item has the sign bit set.
      if (flags >= 0 || (flags & (FLAG_PAGE | FLAG_ABSENT)) !== 0 || (this.#pass === 0 && !isUsed(flags))) continue;
      const space = this.#cache.spaceOf(chunk.words[at + WORD_GENERATION] as number);
      if (space === undefined || !this.spaces.has(space) || !this.#claim(chunk, item)) continue;
      const ref = chunk.refOf(item);
      const refs = found.get(space);
      if (refs === undefined) found.set(space, [ref]);
      else refs.push(ref);
      sizeBytes += this.#cache.sizeOf(ref) + FRAMING_BYTES;
    }
    const out = new ByteWriter(sizeBytes);
    return [...found].map(([space, refs]) => this.#pack(space, refs, out)).filter(({ count }) => count > 0);
  }

  /** Returns the current values of the keys in `records`, as far as they are still cached. */
  reread(space: SlotSpace, records: Buffer): HotRecords {
    const refs: Ref[] = [];
    for (const input = openWarmRecords(records); input.remaining > 0;) {
      const { database, entry } = readWarmRecord(input);
      const hash = findHash(space, database, entry);
      if (hash === undefined) continue;
      const ref = this.#cache.index.find(space.generation, hash, entry.buf, entry.keyStart, entry.keyEnd);
      if (ref !== 0 && (this.#cache.flagsOf(ref) & FLAG_ABSENT) === 0) refs.push(ref);
    }
    return this.#pack(space, refs, new ByteWriter(records.length));
  }

  #leaveChunk(): void {
    this.#item = 0;
    if (++this.#chunk < this.#cache.slab.chunks.length) return;
    this.#chunk = 1;
    this.#pass++;
  }

  /** Returns false if the first pass has returned the item. Its mark cannot say so, because commands and evictions change it. */
  #claim(chunk: { readonly itemCount: number }, item: number): boolean {
    let bits = this.#returned.get(chunk);
    if (this.#pass > 0) return ((bits?.[item >>> 3] ?? 0) & (1 << (item & 7))) === 0;
    if (bits === undefined) {
      bits = new Uint8Array(Math.ceil(chunk.itemCount / 8));
      this.#returned.set(chunk, bits);
    }
    bits[item >>> 3] = (bits[item >>> 3] as number) | (1 << (item & 7));
    return true;
  }

  #pack(space: SlotSpace, refs: readonly Ref[], out: ByteWriter): HotRecords {
    const cache = this.#cache;
    const views = { key: this.#key, value: this.#value };
    const start = out.length;
    let count = 0;
    for (const ref of refs) {
      const flags = cache.flagsOf(ref);
      cache.viewKey(ref, views.key);
      cache.peek(ref, views.value);
      assert(cache.flagsOf(ref) === flags, "the walk marks no entry as used");
      const database = this.#databaseOf(space, ref);
      if (database === NO_DATABASE || database >= DATABASE_COUNT || !isPortable(views.value.buf, views.value.start))
        continue;
      writeWarmRecord(out, { database, isUsed: isUsed(flags) }, views);
      count++;
    }
    const position = { index: space.appliedIndex, term: space.appliedTerm, crc: space.appliedCrc };
    return { space, position, records: out.buf.subarray(start, out.length), count };
  }

  /** Returns the database of the record whose key is in `#key`. */
  #databaseOf({ databases, hashKey }: SlotSpace, ref: Ref): number {
    if (databases === undefined) return 0;
    const { buf, start, end } = this.#key;
    return databases.databaseOf(keyspaceOf(this.#cache.hashOf(ref), hash32(hashKey, buf, start, end)));
  }
}

function isUsed(flags: number): boolean {
  return (flags & (FLAG_REFERENCED | FLAG_AWAITED)) === FLAG_REFERENCED;
}
