/**
 * Reads records and pages that are not cached. A read either blocks the main thread, or goes to the thread pool together with the
 * other reads of its event-loop iteration. Blocking reads are timed, to choose between the two ways (read-mode.ts).
 *
 * Invariant: a result from the pool is not cached if the slot finished a flush or changed its generation during the read.
 * A newer value may have been flushed and evicted meanwhile, so the result could be stale.
 *
 * After such a flush, the read is retried once. Otherwise all read-ahead would be lost, and commands would miss one by one.
 * If the retry is stale too, the command misses again.
 * If a pool read hits damage, the command's next attempt reads the key synchronously.
 * So it gets the error instead of another miss.
 */

import { crc32 } from "node:zlib";
import type { BufferRange } from "../../base/bytes/bytes.ts";
import { hash32 } from "../../base/bytes/hash.ts";
import type { Clock } from "../../base/clock.ts";
import type { TimeAccount } from "../../base/time/time-account.ts";
import type { Keyspace } from "../../meta/tables/databases.ts";
import type { RecordCache } from "../cache/record-cache.ts";
import { generationOf, recordKey, recordKeyOffset, recordRange } from "../format/key-codec.ts";
import { saltOf } from "../format/keyspace-salt.ts";
import { MAX_HEADER_BYTES } from "../format/record-format.ts";
import { lostBody } from "../long-records/head.ts";
import { readWhole, readWholeSync, type StoredValue, TORN } from "../long-records/point-reads.ts";
import { PieceLoader } from "../ordered/piece-loader.ts";
import type { SlotSpace } from "../slot-space.ts";
import { isStoreDamage, type RangeRead, type RangeSlice, type Store } from "../store/store.ts";
import { type LoadedRange, LoadedRanges, type ScanStart } from "./loaded-range.ts";
import { PendingReads } from "./pending-reads.ts";
import {
  BUSY_JOB_KEYS,
  FIRST_READ_MODE,
  keysPerPoolRead,
  nextReadMode,
  type ReadMode,
  shouldOverlap,
} from "./read-mode.ts";
import { readPrefix } from "./readable-prefix.ts";
import { RecordPack } from "./record-pack.ts";

/**
 * While reads go to the pool, one in PROBE_EVERY runs on this thread to detect whether the disk has become fast.
 * If a read takes 1 ms, that costs 8 µs per miss.
 */
const PROBE_EVERY = 128;
/**
 * On a moderately fast disk, the first this many reads of an event-loop iteration stay on the main thread.
 * They may all belong to one command that needs them one after another, so the thread pool could not overlap them.
 */
const LONE_READS = 4;
/** After each slice that a scan reads, the slot's routine flush is postponed for this many ticks of the flusher. */
const SCAN_HOLD_TICKS = 8;
/** Entries read from an iterator at a time. */
const RANGE_SLICE = 1024;
/** `readAhead` starts no read while this many reads are pending. This bounds the memory if all their values arrive at once. */
const MAX_READS_AHEAD = 4096;
/** The most keys of failed reads that are remembered. */
const MAX_SUSPECTS = 16 * 1024;

/** A record or page that a command missed. */
export interface MissedEntry {
  readonly space: SlotSpace;
  readonly pageFlag: number;
  readonly hash: number;
  /** The key of the cache entry: a record's user key, or a page's tree id and page number. */
  readonly key: Buffer;
  readonly databaseKey: Buffer;
}

interface Wanted {
  readonly entry: MissedEntry;
  readonly loaded: PromiseWithResolvers<void>;
}

export class ReadPath {
  mode: ReadMode = FIRST_READ_MODE;
  syncReadCount = 0;
  asyncReadCount = 0;
  /** An additional cap on the concurrent read jobs on the thread pool, which `Engine.limitReads` sets. */
  limit = Number.POSITIVE_INFINITY;
  /** The cache of the record ranges that `loadRange` has read for scans. */
  readonly ranges = new LoadedRanges();
  readonly pieces = new PieceLoader({
    read: (reads) => this.#readRanges(reads),
    tick: () => this.#cache.dirty.tick,
    account: () => this.#account,
  });
  readonly #store: Store;
  readonly #cache: RecordCache;
  readonly #clock: Clock;
  readonly #account: TimeAccount;
  readonly #fatal: (error: unknown) => void;
  readonly #onDamage: ((error: unknown) => void) | undefined;
  readonly #poolReads: number;
  /**
   * Wraps the store's `getMany`, so that it waits while the database is being reopened.
   * `readWhole` needs this because it may read twice, and a reopening can begin between the two reads.
   */
  readonly #pool: Pick<Store, "getMany"> = {
    getMany: (keys) => this.#paused?.resumed.then(() => this.#pool.getMany(keys)) ?? this.#store.getMany(keys),
  };
  #isStopped = false;
  #missCount = 0;
  #turnReadCount = 0;
  #waiting: Wanted[] = [];
  readonly #loads = new PendingReads<Wanted>();
  /**
   * Hashes of the database keys in pool jobs that hit damage. One damaged key fails its whole job, so each of these keys is only
   * a suspect.
   */
  readonly #suspects = new Set<number>();
  #inFlightCount = 0;
  /** Whether the waiting reads go to the pool at the end of this iteration. */
  #isScheduled = false;
  /**
   * When the current event-loop iteration requested its first thread-pool read, in monotonic ms.
   * Each synchronous read adds its duration to this value, so that the elapsed time does not include waiting for the disk.
   */
  #gatheringSinceMs = 0;
  /** Set while the database is being reopened. All reads then go to the pool, because a synchronous read cannot wait. */
  #paused: { readonly resumed: Promise<void>; readonly resume: () => void } | undefined;
  #pauseCount = 0;

  /** `options.poolReads` is the most read jobs on the thread pool at once. Further reads queue here, and are batched. */
  constructor(
    options: { readonly poolReads: number },
    deps: {
      readonly store: Store;
      readonly cache: RecordCache;
      readonly clock: Clock;
      readonly account: TimeAccount;
      /** Stops the node after a failure of the database. */
      readonly fatal: (error: unknown) => void;
      /** Called when a long record's body is missing or does not match its head. */
      readonly onDamage?: (error: unknown) => void;
    },
  ) {
    this.#poolReads = options.poolReads;
    this.#store = deps.store;
    this.#cache = deps.cache;
    this.#clock = deps.clock;
    this.#account = deps.account;
    this.#fatal = deps.fatal;
    this.#onDamage = deps.onDamage;
  }

  /** Whether reads are waiting for the thread pool or are in flight. */
  get isBusy(): boolean {
    return this.#loads.count > 0;
  }

  /** Whether the next uncached read should throw MISS and go to the thread pool, instead of blocking the main thread. */
  shouldMiss(isForcedSync: boolean): boolean {
    if (this.#paused !== undefined) return true;
    if (isForcedSync) return false;
    return (this.mode.isAsynchronous || this.#hasCompany()) && ++this.#missCount % PROBE_EVERY !== 0;
  }

  /**
   * Whether the key was part of a thread-pool job that hit damaged data. The call also clears that suspicion.
   * The caller then reads the key synchronously, which shows whether this key is the damaged one.
   */
  isSuspect(databaseKey: Buffer): boolean {
    return this.#suspects.size > 0 && this.#suspects.delete(crc32(databaseKey));
  }

  #suspect(databaseKey: Buffer): void {
    if (this.#suspects.size > MAX_SUSPECTS) this.#suspects.clear();
    this.#suspects.add(crc32(databaseKey));
  }

  /** Whether the next read should go to the pool because it can overlap with other reads. */
  #hasCompany(): boolean {
    if (!shouldOverlap(this.mode)) return false;
    if (this.#loads.count > 0) return true;
    if (this.#turnReadCount++ === 0) {
      setImmediate(() => {
        this.#turnReadCount = 0;
      });
    }
    return this.#turnReadCount > LONE_READS;
  }

  /** Makes reads wait until `resume`, while the database is closed and reopened. */
  pause(): void {
    if (this.#paused !== undefined) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#paused = { resumed: promise, resume: resolve };
    this.#pauseCount++;
  }

  resume(): void {
    this.#paused?.resume();
    this.#paused = undefined;
  }

  /** A promise that resolves when reads resume, or undefined if they are not paused. */
  get pauseEnd(): Promise<void> | undefined {
    return this.#paused?.resumed;
  }

  /** Called before the database closes for good. Read errors are no longer fatal afterwards. */
  stop(): void {
    this.#isStopped = true;
  }

  /** Reads one value synchronously. Any failure other than damage stops the node. */
  readSync(space: SlotSpace, key: Buffer): StoredValue {
    const startMs = this.#clock.monotonicMs();
    let stored: StoredValue;
    try {
      stored = readWholeSync(this.#store, key);
    } catch (error) {
      throw this.#failed(error);
    }
    // A long record's head and body do not match, so report damage.
    // A concurrent flush cannot be the cause, because flushes write only cached records, and this record is not cached.
    if (stored === TORN) {
      const error = lostBody(key);
      this.#onDamage?.(error);
      throw this.#failed(error);
    }
    const elapsedMs = this.#clock.monotonicMs() - startMs;
    this.mode = nextReadMode(this.mode, 1000 * elapsedMs, {
      isPoolBusy: this.#inFlightCount > 0,
      sizeBytes: stored.value?.length ?? 0,
    });
    this.#gatheringSinceMs += elapsedMs;
    this.syncReadCount++;
    return withTrustedHead(space, stored);
  }

  /**
   * Starts loading a record on the thread pool before a command needs it, and returns true.
   * Returns false if the record is cached or known to be absent, if reads are fast, or if too many reads are pending.
   */
  readAhead(space: SlotSpace, keyspace: Keyspace, key: BufferRange): boolean {
    if (space.isComplete || !shouldOverlap(this.mode) || this.#loads.count >= MAX_READS_AHEAD) return false;
    const { buf, start, end } = key;
    const { generation } = space;
    const plainHash = hash32(space.hashKey, buf, start, end) >>> 0;
    const hash = (plainHash ^ saltOf(keyspace)) >>> 0;
    if (this.#cache.index.find(generation, hash, buf, start, end) !== 0 || !this.#cache.mayBeStored(space, hash))
      return false;
    const databaseKey = recordKey({ generation, keyspace }, plainHash, key);
    // Ignore errors here. The command that needs the record will get the same error.
    this.load({ space, pageFlag: 0, hash, key: databaseKey.subarray(recordKeyOffset(databaseKey)), databaseKey }).catch(
      () => undefined,
    );
    return true;
  }

  /** Loads one missed entry on the thread pool, batched with this turn's other misses. Resolves when the entry is cached. */
  load(entry: MissedEntry): Promise<void> {
    const known = this.#loads.find(entry);
    if (known !== undefined) return known.loaded.promise;
    const wanted = { entry, loaded: Promise.withResolvers<void>() };
    this.#loads.add(wanted);
    this.#waiting.push(wanted);
    if (!this.#isScheduled) {
      this.#isScheduled = true;
      this.#gatheringSinceMs = this.#clock.monotonicMs();
      setImmediate(this.#endGathering);
    }
    return wanted.loaded.promise;
  }

  /** Reads the key space's next `limit` records from `fromHash` on and keeps them for the scan that missed them. */
  async loadRange({ space, keyspace, fromHash }: ScanStart, limit: number): Promise<void> {
    while (this.#paused !== undefined) await this.#paused.resumed;
    const pauseCount = this.#pauseCount;
    const { generation, settleCount } = space;
    const place = { space, keyspace, generation, settleCount, fromHash, limit };
    const salvage = async (error: unknown): Promise<Pick<LoadedRange, "pack" | "damage">> => {
      if (!isStoreDamage(error)) throw error;
      const { pack, endHash } = await readPrefix(this.#store, place, limit);
      return { pack, damage: { error: this.#failed(error), endHash } };
    };
    try {
      this.ranges.add({ ...place, ...(await this.#readRecords(place).catch(salvage)) });
    } catch (error) {
      // Ignore the error if the database was reopened meanwhile, which ends its iterators. The scan will miss again.
      if (pauseCount === this.#pauseCount) throw this.#failed(error);
    }
  }

  async #readRecords(place: Omit<LoadedRange, "pack">): Promise<Pick<LoadedRange, "pack">> {
    const range = recordRange(place, place.fromHash, place.limit);
    const iterator = this.#store.iterate({ ...range, valueBytes: MAX_HEADER_BYTES });
    const pack = new RecordPack();
    try {
      for (;;) {
        // Postpone the slot's flush before every slice. A flush that ended during this read would make the whole range stale.
        place.space.holdUntilTick = this.#cache.dirty.tick + SCAN_HOLD_TICKS;
        const slice = await iterator.next(RANGE_SLICE);
        if (slice.length === 0) return { pack };
        for (const entry of slice) pack.add(entry);
      }
    } finally {
      await iterator.close();
    }
  }

  async #readRanges(reads: readonly RangeRead[]): Promise<readonly RangeSlice[] | undefined> {
    while (this.#paused !== undefined) await this.#paused.resumed;
    const pauseCount = this.#pauseCount;
    try {
      return await this.#store.readRanges(reads);
    } catch (error) {
      if (pauseCount !== this.#pauseCount) return undefined;
      throw this.#failed(error);
    }
  }

  /** Reports a read error to `fatal` and returns it. An unreadable database may be broken, so it is treated like a failed sync. */
  #failed(error: unknown): unknown {
    if (!this.#isStopped) this.#fatal(error);
    return error;
  }

  readonly #endGathering = (): void => {
    this.#isScheduled = false;
    this.#dispatch(1000 * (this.#clock.monotonicMs() - this.#gatheringSinceMs));
  };

  #dispatch(gatheringUs: number): void {
    const limit = Math.min(this.#poolReads, this.limit);
    while (this.#waiting.length > 0 && this.#inFlightCount < limit) {
      // Cap the job's size. If one free thread took all waiting reads, it would read them sequentially while the other threads
      // fall idle.
      const mostKeys = Math.max(BUSY_JOB_KEYS, Math.ceil(this.#waiting.length / limit));
      const share = Math.min(mostKeys, Math.ceil(this.#waiting.length / (limit - this.#inFlightCount)));
      const batch = this.#waiting.splice(0, Math.max(share, keysPerPoolRead(this.mode, gatheringUs)));
      this.#inFlightCount++;
      void this.#read(batch);
    }
  }

  async #read(batch: readonly Wanted[]): Promise<void> {
    try {
      const stale = await this.#readIntoCache(batch);
      if (stale.length > 0) await this.#readIntoCache(stale);
      for (const { loaded } of batch) loaded.resolve();
    } catch (error) {
      if (isStoreDamage(error)) for (const { entry } of batch) this.#suspect(entry.databaseKey);
      for (const { loaded } of batch) loaded.reject(error);
    }
    for (const wanted of batch) this.#loads.remove(wanted);
    this.#inFlightCount--;
    if (!this.#isScheduled) this.#dispatch(0);
  }

  /** Reads a batch on the pool and caches the results. Returns the reads that a flush has made stale. */
  async #readIntoCache(batch: readonly Wanted[]): Promise<readonly Wanted[]> {
    // Wait while the database is being reopened. Reads that have already started are safe, because closing waits for them.
    while (this.#paused !== undefined) await this.#paused.resumed;
    const settleCounts = batch.map(({ entry }) => entry.space.settleCount);
    const values = await readWhole(
      this.#pool,
      batch.map(({ entry }) => entry),
    );
    this.asyncReadCount += batch.length;
    const stale: Wanted[] = [];
    for (const [i, wanted] of batch.entries()) {
      const { space, pageFlag, hash, key, databaseKey } = wanted.entry;
      const { generation } = space;
      if (generationOf(databaseKey) !== generation || space.isDropped) continue;
      const { value, head } = withTrustedHead(space, values[i] as StoredValue);
      if (settleCounts[i] !== space.settleCount) stale.push(wanted);
      // The long record's head and body do not match. Make the command's next attempt read it synchronously, and report any
      // damage.
      else if (values[i] === TORN) this.#suspect(databaseKey);
      else this.#cache.insertRead({ generation, pageFlag, hash, key, value, head });
    }
    this.#cache.trim();
    return stale;
  }
}

/**
 * Removes `head` from a read result if a failed batch of the slot may still appear in the database (`isInDoubt`).
 * That batch could replace the record's body, so the next flush must not build on the stored body.
 * Without `head`, the cache creates no BodyMap, and that flush writes a whole new body.
 */
function withTrustedHead(space: SlotSpace, stored: StoredValue): StoredValue {
  return space.isInDoubt ? { value: stored.value, head: undefined } : stored;
}
