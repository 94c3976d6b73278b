/**
 * Draws records of a slot for eviction and to find large keys, without a list of its keys in memory. Stored records lie in the order of their hashes,
 * so a run of them is a random sample, and the store's thread reads it in one piece. The same share of the dirty records is added.
 *
 * Invariants
 * 1. It changes nothing, and puts nothing into the cache. A sample may be out of date when it is used.
 * 2. It never gives a record of the internal database or of an abandoned key space, nor one that has expired.
 */

import { hash32 } from "../../base/bytes/hash.ts";
import { DATABASE_COUNT, type Keyspace } from "../../meta/tables/databases.ts";
import { keyBehind } from "../background-rounds.ts";
import { FLAG_ABSENT, FLAG_DIRTY, FLAG_PAGE } from "../cache/cache-entry.ts";
import type { RecordCache } from "../cache/record-cache.ts";
import { visitTrees } from "../cleanup/dead-bytes.ts";
import { NO_DATABASE } from "../format/database-map.ts";
import {
  EXPIRY_KEY_OFFSET,
  expiryKeyHash,
  expiryKeyTime,
  expiryRange,
  type KeyBytes,
  recordKey,
  recordKeyHash,
  recordKeyOffset,
  recordKeyspace,
  recordRange,
} from "../format/key-codec.ts";
import { keyspaceOf, saltOf } from "../format/keyspace-salt.ts";
import { isRecordExpired, recordDueMs, recordExpireAtMs } from "../format/record-format.ts";
import type { SlotSpace } from "../slot-space.ts";
import { ignoreDamage, type Store, type StoreEntry, type StoreRange } from "../store/store.ts";
import { View } from "../transaction.ts";

/** Limits of one sample. Deleted records and pages use them up too, until the next flush. */
const MAX_STORED_RECORDS = 1024;
const MAX_STORED_BYTES = 1024 * 1024;
const MAX_DIRTY_POSITIONS = 8192;
/** Where fewer records than this share have an expiry, those are found through the expiry index. */
const SPARSE_SHARE = 1 / 4;

export interface SampledRecord {
  readonly database: number;
  /** One character a byte. */
  readonly key: string;
  /** The hash of the key, without a salt. */
  readonly hash: number;
  /** 0 where it has no expiry. */
  readonly expireAtMs: number;
  /** About what its deletion frees. */
  readonly sizeBytes: number;
}

export interface SampleRequest {
  /** About so many records are wanted. */
  readonly count: number;
  /** `volatile`: only those with an expiry. `soonest`: of those, the ones that expire first. */
  readonly among: "all" | "volatile" | "soonest";
  readonly nowMs: number;
  /** From 0 to 1. */
  readonly random: number;
}

/** Where the next sample of a slot begins. */
interface Cursors {
  readonly generation: number;
  readonly byKeyspace: Map<Keyspace, Buffer>;
  expiry: Buffer | undefined;
  /** The slot's `settleCount` at the last sample of the expiry index. */
  settleCount: number;
}

/** One sample while it is taken. */
interface Draw extends SampleRequest {
  readonly space: SlotSpace;
  readonly cursors: Cursors;
  readonly records: SampledRecord[];
}

interface FoundRecord {
  readonly keyspace: Keyspace;
  readonly hash: number;
  readonly key: KeyBytes;
  readonly value: KeyBytes;
}

/** The records of the databases that clients see: all of them, or those with an expiry. */
export function countEvictable({ databases, keyCount, expiringCount }: SlotSpace, isVolatile: boolean): number {
  if (databases === undefined) return Math.max(0, isVolatile ? expiringCount : keyCount);
  const counts = isVolatile ? databases.expiringCounts : databases.keyCounts;
  return counts.reduce((sum, count, database) => (database < DATABASE_COUNT ? sum + Math.max(0, count) : sum), 0);
}

export class RecordSampler {
  readonly #store: Store;
  readonly #cache: RecordCache;
  readonly #cursors = new WeakMap<SlotSpace, Cursors>();

  constructor(store: Store, cache: RecordCache) {
    this.#store = store;
    this.#cache = cache;
  }

  /** It leaves out what is damaged, and rejects with the store's other errors. */
  async sample(space: SlotSpace, request: SampleRequest): Promise<readonly SampledRecord[]> {
    const { count, among } = request;
    const population = countEvictable(space, among !== "all");
    if (population === 0) return [];
    const draw: Draw = { ...request, space, cursors: this.#cursorsOf(space), records: [] };
    const isByIndex = among === "soonest" || population < SPARSE_SHARE * countEvictable(space, false);
    const stored = storedCounts(space);
    const storedCount = isByIndex ? 0 : [...stored.values()].reduce((sum, one) => sum + one, 0);
    const dirtyCount = (space.dirty?.count ?? 0) + (space.frozen?.list.count ?? 0);
    const share = Math.min(1, count / population, MAX_STORED_RECORDS / storedCount, MAX_DIRTY_POSITIONS / dirtyCount);
    this.#drawDirty(draw, share);
    if (isByIndex) await this.#drawIndexed(draw);
    else for (const [keyspace, one] of stored) await this.#drawStored(draw, keyspace, Math.ceil(share * one));
    return space.generation === draw.cursors.generation ? draw.records : [];
  }

  /** The size of a record that is in the cache, with its trees; else 0. */
  peekBytes(space: SlotSpace, database: number, { buf, start, end }: KeyBytes): number {
    const keyspace = space.databases?.keyspaces[database] ?? database;
    const salted = (hash32(space.hashKey, buf, start, end) ^ saltOf(keyspace)) >>> 0;
    const ref = this.#cache.index.find(space.generation, salted, buf, start, end);
    if (ref === 0 || (this.#cache.flagsOf(ref) & (FLAG_PAGE | FLAG_ABSENT)) !== 0) return 0;
    const value = new View();
    this.#cache.view(ref, value);
    return measureRecord(end - start, value);
  }

  #cursorsOf(space: SlotSpace): Cursors {
    let cursors = this.#cursors.get(space);
    if (cursors?.generation !== space.generation) {
      cursors = { generation: space.generation, byKeyspace: new Map(), expiry: undefined, settleCount: 0 };
      this.#cursors.set(space, cursors);
    }
    return cursors;
  }

  #drawDirty(draw: Draw, share: number): void {
    const { space } = draw;
    const cache = this.#cache;
    const [key, value] = [new View(), new View()];
    for (const list of [space.dirty, space.frozen?.isAbandoned ? undefined : space.frozen?.list]) {
      for (let at = draw.random / share; list !== undefined && at < list.count; at += 1 / share) {
        const ref = list.refs[Math.floor(at)] as number;
        if (ref === 0 || (cache.flagsOf(ref) & (FLAG_PAGE | FLAG_ABSENT)) !== 0) continue;
        cache.viewKey(ref, key);
        cache.view(ref, value);
        const salted = cache.hashOf(ref);
        const hash = space.databases === undefined ? salted : hash32(space.hashKey, key.buf, key.start, key.end);
        add(draw, { keyspace: keyspaceOf(salted, hash), hash, key, value });
      }
    }
  }

  async #drawStored(draw: Draw, keyspace: Keyspace, count: number): Promise<void> {
    const { generation, byKeyspace } = draw.cursors;
    const whole = recordRange({ generation, keyspace }, 0);
    const from =
      byKeyspace.get(keyspace) ?? recordRange({ generation, keyspace }, Math.floor(draw.random * 2 ** 32)).gte;
    const entries = (await this.#readAround(whole, from, count).catch(ignoreDamage)) ?? [];
    const last = entries.at(-1);
    // After damage, the next sample begins at a random place.
    if (last === undefined) byKeyspace.delete(keyspace);
    else byKeyspace.set(keyspace, keyBehind(last.key));
    for (const entry of entries) this.#addStored(draw, entry);
  }

  async #drawIndexed(draw: Draw): Promise<void> {
    const { space, cursors, count } = draw;
    const isSoonest = draw.among === "soonest";
    // A flush may have added earlier entries.
    if (isSoonest && cursors.settleCount !== space.settleCount) cursors.expiry = undefined;
    cursors.settleCount = space.settleCount;
    const whole = expiryRange(cursors.generation, count);
    const from = cursors.expiry ?? whole.gte;
    const index = (await this.#readAround(whole, from, count).catch(ignoreDamage)) ?? [];
    const keys = index.map(({ key }) => recordKeyOfExpiry(space, cursors.generation, key));
    const values = keys.length === 0 ? [] : await this.#readIntact(keys);
    let firstLive: Buffer | undefined;
    for (const [i, { key }] of index.entries()) {
      const value = values[i];
      if (value === undefined || recordDueMs(value, 0) !== expiryKeyTime(key)) continue;
      if (this.#addStored(draw, { key: keys[i] as Buffer, value })) firstLive ??= Buffer.from(key);
    }
    const last = index.at(-1);
    cursors.expiry = (isSoonest ? firstLive : undefined) ?? (last && keyBehind(last.key));
  }

  /** A damaged record is undefined, as an absent one is. */
  async #readIntact(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    const read = (some: readonly Buffer[]) => this.#store.getMany(some).catch(ignoreDamage);
    return (await read(keys)) ?? (await Promise.all(keys.map(async (key) => (await read([key]))?.[0])));
  }

  /** Up to `count` entries from `from` on, going on at the beginning of the range where it ends. */
  async #readAround({ gte, lt }: StoreRange, from: Buffer, count: number): Promise<readonly StoreEntry[]> {
    const tail = await this.#read({ gte: from, lt, limit: count });
    const isCut = tail.reduce((sum, { value }) => sum + value.length, 0) >= MAX_STORED_BYTES;
    if (tail.length === count || isCut || from.equals(gte)) return tail;
    return [...tail, ...(await this.#read({ gte, lt: from, limit: count - tail.length }))];
  }

  async #read(range: Required<StoreRange>): Promise<readonly StoreEntry[]> {
    const iterator = this.#store.iterate(range);
    try {
      return await iterator.next(range.limit, MAX_STORED_BYTES);
    } finally {
      await iterator.close();
    }
  }

  /** Adds a record of the database, unless the cache has a newer state of it. */
  #addStored(draw: Draw, { key: buf, value }: StoreEntry): boolean {
    const [keyspace, hash, start] = [recordKeyspace(buf), recordKeyHash(buf), recordKeyOffset(buf)];
    const salted = (hash ^ saltOf(keyspace)) >>> 0;
    const ref = this.#cache.index.find(draw.cursors.generation, salted, buf, start, buf.length);
    if (ref !== 0 && (this.#cache.flagsOf(ref) & (FLAG_DIRTY | FLAG_ABSENT)) !== 0) return false;
    const key = { buf, start, end: buf.length };
    return add(draw, { keyspace, hash, key, value: { buf: value, start: 0, end: value.length } });
  }
}

/** About what a record takes with its key and its trees, uncompressed. */
export function measureRecord(keyBytes: number, value: KeyBytes): number {
  let sizeBytes = keyBytes + value.end - value.start;
  visitTrees(value, (_, treeBytes) => {
    sizeBytes += treeBytes;
  });
  return sizeBytes;
}

/** False where the record is no candidate. */
function add({ space, among, nowMs, records }: Draw, { keyspace, hash, key, value }: FoundRecord): boolean {
  const database = space.databases?.databaseOf(keyspace) ?? keyspace;
  const expireAtMs = recordExpireAtMs(value.buf, value.start);
  if (database === NO_DATABASE || database >= DATABASE_COUNT) return false;
  if ((among !== "all" && expireAtMs === 0) || isRecordExpired(value.buf, value.start, nowMs)) return false;
  const sizeBytes = measureRecord(key.end - key.start, value);
  records.push({ database, key: key.buf.toString("latin1", key.start, key.end), hash, expireAtMs, sizeBytes });
  return true;
}

/** How many records the database has in each key space that clients see, where there are any. */
function storedCounts({ flushed, generation, databases }: SlotSpace): ReadonlyMap<Keyspace, number> {
  if (flushed.generation !== generation) return new Map();
  const states = flushed.databases?.states ?? [{ keyspace: 0, keyCount: flushed.keyCount }];
  const visible = databases?.keyspaces.slice(0, DATABASE_COUNT) ?? [0];
  const counted = states.filter(({ keyspace, keyCount }) => keyCount > 0 && visible.includes(keyspace));
  return new Map(counted.map(({ keyspace, keyCount }) => [keyspace, keyCount]));
}

function recordKeyOfExpiry({ hashKey }: SlotSpace, generation: number, buf: Buffer): Buffer {
  const hash = hash32(hashKey, buf, EXPIRY_KEY_OFFSET, buf.length);
  const keyspace = keyspaceOf(expiryKeyHash(buf), hash);
  return recordKey({ generation, keyspace }, hash, { buf, start: EXPIRY_KEY_OFFSET, end: buf.length });
}
