/**
 * Samples a slot's records, for eviction and to find large keys, without a list of keys in memory.
 * Stored records are sorted by hash, so consecutive records form a random sample that takes one read.
 * The dirty records are sampled at the same rate.
 * Keys with an expiry are found through the expiry index if they are rare, or if their order matters.
 *
 * Invariants
 * 1. Sampling changes nothing, and adds nothing to the cache. A sample may be stale when it is used.
 * 2. A sample excludes the internal database, abandoned key spaces, and records that have expired by the slot's time.
 */

import type { BufferRange } from "../../base/bytes/bytes.ts";
import { hash32 } from "../../base/bytes/hash.ts";
import { DATABASE_COUNT, type Keyspace } from "../../meta/tables/databases.ts";
import { keyBehind } from "../background-rounds.ts";
import { FLAG_ABSENT, FLAG_DIRTY, FLAG_PAGE } from "../cache/cache-entry.ts";
import type { DirtyList } from "../cache/dirty-list.ts";
import type { RecordCache } from "../cache/record-cache.ts";
import { visitTrees } from "../cleanup/dead-bytes.ts";
import { NO_DATABASE } from "../format/database-map.ts";
import { recordKeyHash, recordKeyOffset, recordKeyspace, recordRange } from "../format/key-codec.ts";
import { keyspaceOf, saltOf } from "../format/keyspace-salt.ts";
import { hasRecordExpiry, isRecordExpired, recordDueMs, recordExpireAtMs } from "../format/record-format.ts";
import { wholeRecordBytes } from "../long-records/head.ts";
import type { SlotSpace } from "../slot-space.ts";
import { ignoreDamage, type Store, type StoreEntry, type StoreRange } from "../store/store.ts";
import { View } from "../transaction.ts";
import { ExpiryGaps, type ExpiryPosition } from "./expiry-gaps.ts";
import { ExpiryWalk } from "./expiry-walk.ts";

/** The most records and bytes that one sample reads from the database. Records whose deletion is not flushed yet count too. */
const MAX_STORED_RECORDS = 1024;
const MAX_STORED_BYTES = 1024 * 1024;
/** How many dirty entries a sample checks in one step. Pages and deleted records count too. */
const DIRTY_STEP = 8192;
/** If less than this share of the records has an expiry, expiring records are found through the expiry index. */
const SPARSE_SHARE = 1 / 4;

export interface SampledRecord {
  readonly database: number;
  /** The key as a latin1 string, with one character per byte. */
  readonly key: string;
  /** The hash of the key, without a salt. */
  readonly hash: number;
  /** The key's expiry, or 0 if it has none. */
  readonly expireAtMs: number;
  /** The approximate bytes that deleting the key would free. */
  readonly sizeBytes: number;
}

export interface SampleRequest {
  /** The approximate number of records wanted. */
  readonly count: number;
  /** Which records to sample. `volatile` means keys with an expiry, and `soonest` means the keys that expire first. */
  readonly among: "all" | "volatile" | "soonest";
  readonly nowMs: number;
  /** A random number from 0 to 1. */
  readonly random: number;
  /**
   * If matching records are rare, sampling needs several steps. This callback is awaited before each step after the first, and
   * ends the sampling by returning false. Without it, sampling takes only one step.
   */
  readonly goOn?: () => Promise<boolean>;
}

/** Where the next sample of a slot begins. */
interface Cursors {
  readonly generation: number;
  readonly byKeyspace: Map<Keyspace, Buffer>;
  expiry: ExpiryPosition;
}

/** The state of a sample in progress. */
interface Draw extends SampleRequest {
  readonly space: SlotSpace;
  readonly cursors: Cursors;
  readonly records: SampledRecord[];
  readonly goOn: () => Promise<boolean>;
}

interface FoundRecord {
  readonly keyspace: Keyspace;
  readonly hash: number;
  readonly key: BufferRange;
  readonly value: BufferRange;
}

/** Counts the records in the databases that clients see. With `isVolatile`, it counts only records with an expiry. */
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

  /** Returns a sample of the slot's records. Damaged records are left out. Rejects with any other error of the store. */
  async sample(space: SlotSpace, request: SampleRequest): Promise<readonly SampledRecord[]> {
    const { count, among } = request;
    const population = countEvictable(space, among !== "all");
    if (population === 0) return [];
    const { goOn = async () => false } = request;
    const isByIndex = among === "soonest" || population < SPARSE_SHARE * countEvictable(space, false);
    // A key that the walk of the expiry index skips as expired may never be sampled again (expiry-gaps.ts).
    // So use a time no later than the slot's time. Unlike the wall clock, it never goes back, so the key stays expired.
    const nowMs = isByIndex ? Math.min(request.nowMs, space.nowMs) : request.nowMs;
    const draw: Draw = { ...request, nowMs, goOn, space, cursors: this.#cursorsOf(space), records: [] };
    const stored = storedCounts(space, isByIndex);
    const storedCount = [...stored.values()].reduce((sum, one) => sum + one, 0);
    const dirtyCount = dirtyListsOf(space).reduce((sum, list) => sum + list.count, 0);
    const storedShare = isByIndex ? 1 : MAX_STORED_RECORDS / storedCount;
    const share = Math.min(1, count / population, storedShare, request.goOn ? 1 : DIRTY_STEP / dirtyCount);
    // Round each database's sample size up or down at random. Always rounding up would oversample small databases.
    const shareOf = (recordCount: number) => Math.floor(share * recordCount + request.random);
    await this.#drawDirty(draw, share);
    if (space.generation !== draw.cursors.generation) return [];
    if (among === "soonest") await this.#drawSoonest(draw, Math.min(count, storedCount));
    else if (isByIndex) await this.#drawVolatile(draw, Math.min(count, shareOf(storedCount)));
    else for (const [keyspace, one] of stored) await this.#drawStored(draw, keyspace, shareOf(one));
    return space.generation === draw.cursors.generation ? draw.records : [];
  }

  /** Returns the size of a cached record including its trees, or 0 if the record is not cached. */
  peekBytes(space: SlotSpace, database: number, { buf, start, end }: BufferRange): number {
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
      cursors = { generation: space.generation, byKeyspace: new Map(), expiry: 0n };
      this.#cursors.set(space, cursors);
    }
    return cursors;
  }

  async #drawDirty(draw: Draw, share: number): Promise<void> {
    const { space, among } = draw;
    const cache = this.#cache;
    const [key, value] = [new View(), new View()];
    let stepCount = 0;
    for (const list of dirtyListsOf(space)) {
      for (let at = draw.random / share, end = list.count; at < end; at += 1 / share) {
        if (++stepCount % DIRTY_STEP === 0 && !(await draw.goOn())) return;
        // Stop if this dirty list was flushed or dropped while `goOn` was awaited. Its refs are then invalid.
        if (list !== space.dirty && list !== frozenListOf(space)) break;
        const ref = list.refs[Math.floor(at)] as number;
        if (ref === 0 || (cache.flagsOf(ref) & (FLAG_PAGE | FLAG_ABSENT)) !== 0) continue;
        cache.view(ref, value);
        if (among !== "all" && !hasRecordExpiry(value.buf, value.start)) continue;
        cache.viewKey(ref, key);
        const salted = cache.hashOf(ref);
        const hash = space.databases === undefined ? salted : hash32(space.hashKey, key.buf, key.start, key.end);
        add(draw, { keyspace: keyspaceOf(salted, hash), hash, key, value });
      }
    }
  }

  async #drawStored(draw: Draw, keyspace: Keyspace, count: number): Promise<void> {
    if (count === 0) return;
    const { generation, byKeyspace } = draw.cursors;
    const whole = recordRange({ generation, keyspace }, 0);
    const from =
      byKeyspace.get(keyspace) ?? recordRange({ generation, keyspace }, Math.floor(draw.random * 2 ** 32)).gte;
    const entries = (await this.#readAround(whole, from, count).catch(ignoreDamage)) ?? [];
    const last = entries.at(-1);
    // The next sample continues after the last key.
    // If nothing was read, for example because of damage, it starts at a random hash.
    if (last === undefined) byKeyspace.delete(keyspace);
    else byKeyspace.set(keyspace, keyBehind(last.key));
    for (const entry of entries) this.#addStored(draw, entry);
  }

  /** Adds the stored keys that expire first to the sample. */
  async #drawSoonest(draw: Draw, count: number): Promise<void> {
    const { space, goOn } = draw;
    const gaps = gapsOf(space);
    const take = (record: StoreEntry) => {
      const expireAtMs = recordExpireAtMs(record.value, 0);
      if (expireAtMs === recordDueMs(record.value, 0)) return this.#addStored(draw, record);
      gaps.hasEarlyEntries ||= expireAtMs !== 0;
      return false;
    };
    await new ExpiryWalk(this.#store, { space, gaps: gaps.exact, count, take, goOn }).around(0n);
    // The walk above skips a hash that is indexed under a field's expiry, although the key's own expiry may be close too.
    // To give such keys a chance, also take a sample of all keys with an expiry.
    if (gaps.hasEarlyEntries) await this.#drawVolatile(draw, count);
  }

  /** Adds stored keys with an expiry to the sample, continuing where the previous sample ended. */
  async #drawVolatile(draw: Draw, count: number): Promise<void> {
    const { space, cursors, goOn } = draw;
    if (space.generation !== cursors.generation) return;
    const take = (record: StoreEntry) => this.#addStored(draw, record);
    const walk = new ExpiryWalk(this.#store, { space, gaps: gapsOf(space).volatile, count, take, goOn });
    cursors.expiry = await walk.around(cursors.expiry);
  }

  /** Reads up to `count` entries starting at `from`, and wraps around at the end of the range. */
  async #readAround({ gte, lt }: StoreRange, from: Buffer, count: number): Promise<readonly StoreEntry[]> {
    const tail = await this.#read({ gte: from, lt, limit: count });
    const isCut = tail.reduce((sum, { value }) => sum + value.length, 0) >= MAX_STORED_BYTES;
    if (tail.length === count || isCut || from.equals(gte)) return tail;
    return [...tail, ...(await this.#read({ gte, lt: from, limit: count - tail.length }))];
  }

  async #read(range: StoreRange & { readonly limit: number }): Promise<readonly StoreEntry[]> {
    const iterator = this.#store.iterate(range);
    try {
      return await iterator.next(range.limit, MAX_STORED_BYTES);
    } finally {
      await iterator.close();
    }
  }

  /**
   * Offers a record from the database to the sample, and returns whether it was added.
   * The record is skipped if the cache shows that it has been changed or deleted.
   */
  #addStored(draw: Draw, { key: buf, value }: StoreEntry): boolean {
    const [keyspace, hash, start] = [recordKeyspace(buf), recordKeyHash(buf), recordKeyOffset(buf)];
    const salted = (hash ^ saltOf(keyspace)) >>> 0;
    const ref = this.#cache.index.find(draw.cursors.generation, salted, buf, start, buf.length);
    if (ref !== 0 && (this.#cache.flagsOf(ref) & (FLAG_DIRTY | FLAG_ABSENT)) !== 0) return false;
    const key = { buf, start, end: buf.length };
    return add(draw, { keyspace, hash, key, value: { buf: value, start: 0, end: value.length } });
  }
}

/** Estimates a record's uncompressed size, including its key and its trees. `value` may be the head of a long record. */
export function measureRecord(keyBytes: number, value: BufferRange): number {
  let sizeBytes = keyBytes + wholeRecordBytes(value.buf, value.start, value.end);
  visitTrees(value, (_, treeBytes) => {
    sizeBytes += treeBytes;
  });
  return sizeBytes;
}

/** Adds a record to the sample if it is a candidate. Returns whether it was added. */
function add({ space, among, nowMs, records }: Draw, { keyspace, hash, key, value }: FoundRecord): boolean {
  const database = space.databases?.databaseOf(keyspace) ?? keyspace;
  const expireAtMs = recordExpireAtMs(value.buf, value.start);
  if (database === NO_DATABASE || database >= DATABASE_COUNT) return false;
  if ((among !== "all" && expireAtMs === 0) || isRecordExpired(value.buf, value.start, nowMs)) return false;
  const sizeBytes = measureRecord(key.end - key.start, value);
  records.push({ database, key: key.buf.toString("latin1", key.start, key.end), hash, expireAtMs, sizeBytes });
  return true;
}

/**
 * Returns the number of stored records in each key space that clients see, omitting zero counts.
 * With `isVolatile`, it counts only records with an expiry.
 */
function storedCounts(
  { flushed, generation, databases }: SlotSpace,
  isVolatile: boolean,
): ReadonlyMap<Keyspace, number> {
  if (flushed.generation !== generation) return new Map();
  const states = flushed.databases?.states ?? [{ ...flushed, keyspace: 0 }];
  const visible = databases?.keyspaces.slice(0, DATABASE_COUNT) ?? [0];
  const counts = states.map((state) => [state.keyspace, isVolatile ? state.expiringCount : state.keyCount] as const);
  return new Map(counts.filter(([keyspace, count]) => count > 0 && visible.includes(keyspace)));
}

function dirtyListsOf(space: SlotSpace): DirtyList[] {
  return [space.dirty, frozenListOf(space)].filter((list) => list !== undefined);
}

function frozenListOf({ frozen }: SlotSpace): DirtyList | undefined {
  return frozen?.isAbandoned ? undefined : frozen?.list;
}

function gapsOf(space: SlotSpace): ExpiryGaps {
  space.expiryGaps ??= new ExpiryGaps();
  return space.expiryGaps;
}
