/**
 * Reads records and pages that are not cached. A read either blocks the main thread, or waits in one fair queue for the thread
 * pool (read-queue.ts, read-scheduler.ts). Reads are timed, to choose between the two ways (read-mode.ts).
 *
 * Invariant: a result from the pool is not cached if the slot finished a flush or changed its generation during the read.
 * A newer value may have been flushed and evicted meanwhile, so the result could be stale. A flush does not affect the reads that
 * still wait in the queue, or pinned entries, whose pins notice that eviction.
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
import { SharedLimit } from "../../base/shared-limit.ts";
import type { TimeAccount } from "../../base/time/time-account.ts";
import type { WorkKind } from "../../base/time/work-kinds.ts";
import { INTERNAL_DATABASE } from "../../meta/tables/databases.ts";
import type { RecordCache } from "../cache/record-cache.ts";
import { generationOf, recordKey, recordKeyOffset, recordRange } from "../format/key-codec.ts";
import { saltOf } from "../format/keyspace-salt.ts";
import { MAX_HEADER_BYTES } from "../format/record-format.ts";
import { lostBody } from "../long-records/head.ts";
import { isLoneHead, readWhole, readWholeSync, type StoredValue, TORN } from "../long-records/point-reads.ts";
import { PieceLoader } from "../ordered/piece-loader.ts";
import { RecentHeads } from "../pins/recent-heads.ts";
import type { SlotSpace } from "../slot-space.ts";
import { isStoreDamage, type RangeRead, type RangeSlice, type Store, type StoreIterator } from "../store/store.ts";
import { isStubEnough } from "../stubs/stubs.ts";
import type { RecordNeed } from "../transaction.ts";
import type { MeasureSystem } from "./device-times.ts";
import { type LoadedRange, LoadedRanges, type ScanStart } from "./loaded-range.ts";
import { PendingReads } from "./pending-reads.ts";
import { type ReadMode, shouldOverlap } from "./read-mode.ts";
import { ReadScheduler, type ScheduledRead } from "./read-scheduler.ts";
import { readPrefix } from "./readable-prefix.ts";
import { type Reader, Readers } from "./readers.ts";
import { RecordPack } from "./record-pack.ts";

/**
 * On a moderately fast disk, the first this many reads of an event-loop iteration stay on the main thread.
 * They may all belong to one command that needs them one after another, so the thread pool could not overlap them.
 */
const LONE_READS = 4;
/** After each slice that a scan reads, the slot's routine flush is postponed for this many ticks of the flusher. */
const SCAN_HOLD_TICKS = 8;
/** Entries read from an iterator at a time. */
const RANGE_SLICE = 1024;
/**
 * The limit on the pending reads of `readAhead`, which the tables share (shared-limit.ts). It bounds the memory if all their values
 * arrive at once. Commands and background work have one such limit each.
 */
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
  /** If true, a long record is not cached. Only its head is read, and kept in `ReadPath.heads`. */
  readonly isHeadEnough?: boolean;
  /** Whether the record is read only because a write replaces it, which an approximate slot would not do. */
  readonly isOverwrite?: boolean;
  /** Whether a stub of the record would have answered the lookup. */
  readonly isStubEnough?: boolean;
}

/** A record that a command will look up. */
export interface WantedRecord {
  readonly space: SlotSpace;
  readonly database: number;
  readonly key: BufferRange;
  readonly need: RecordNeed;
}

/** How urgently a read is needed. A waiting read is promoted when it is requested with a higher urgency. */
const URGENCY = { maintenance: 0, ahead: 1, grouped: 2, single: 3 } as const;

/** A read whose result goes into the cache. */
interface Load extends ScheduledRead {
  entry: MissedEntry;
  readonly loaded: PromiseWithResolvers<void>;
  urgency: number;
  /** The limit that the read counts against, if `readAhead` started it. */
  readonly allowance: SharedLimit | undefined;
}

/** A read whose result goes to its caller. */
interface Fetch extends ScheduledRead {
  readonly entry: Pick<MissedEntry, "space" | "databaseKey">;
  readonly loaded: PromiseWithResolvers<void>;
  value: Buffer | undefined;
}

type Wanted = Load | Fetch;

export class ReadPath {
  readonly readers: Readers;
  readonly heads: RecentHeads;
  syncReadCount = 0;
  asyncReadCount = 0;
  /** The reads of the thread pool whose results went into the cache. */
  loadedCount = 0;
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
  readonly #needsOldValues: ((space: SlotSpace) => boolean) | undefined;
  readonly #scheduler: ReadScheduler<Wanted>;
  /**
   * Wraps the store's `getMany`, so that it waits while the database is being reopened.
   * `readWhole` needs this because it may read twice, and a reopening can begin between the two reads.
   */
  readonly #pool: Pick<Store, "getMany"> = {
    getMany: (keys) => this.#paused?.resumed.then(() => this.#pool.getMany(keys)) ?? this.#store.getMany(keys),
  };
  #isStopped = false;
  #turnReadCount = 0;
  readonly #loads = new PendingReads<Load>();
  readonly #commandsAhead = new SharedLimit(MAX_READS_AHEAD);
  readonly #backgroundAhead = new SharedLimit(MAX_READS_AHEAD);
  /**
   * Hashes of the database keys in pool jobs that hit damage.
   * One damaged key fails its whole job, so each of these keys is only a suspect.
   */
  readonly #suspects = new Set<number>();
  /** The id of the newest group in the queue. A group ends when the running code returns, or when it waits for a read. */
  #group = 0;
  #isGroupOpen = false;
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
      readonly measureSystem?: MeasureSystem | undefined;
      /** Stops the node after a failure of the database. */
      readonly fatal: (error: unknown) => void;
      /** Called when a long record's body is missing or does not match its head. */
      readonly onDamage?: (error: unknown) => void;
      /** See EngineDeps. */
      readonly needsOldValues?: ((space: SlotSpace) => boolean) | undefined;
    },
  ) {
    this.#scheduler = new ReadScheduler(options.poolReads, deps, (job) => this.#read(job));
    this.readers = new Readers(deps.account);
    this.heads = new RecentHeads(deps.cache.pins);
    this.#needsOldValues = deps.needsOldValues;
    this.#store = deps.store;
    this.#cache = deps.cache;
    this.#clock = deps.clock;
    this.#account = deps.account;
    this.#fatal = deps.fatal;
    this.#onDamage = deps.onDamage;
  }

  get mode(): ReadMode {
    return this.#scheduler.mode;
  }

  get isBacklogged(): boolean {
    return this.#scheduler.isBacklogged;
  }

  /** Sets an additional cap on the concurrent read jobs on the thread pool. */
  limitJobs(count: number): void {
    this.#scheduler.limit = count;
  }

  /** Whether reads are waiting for the thread pool or are in flight. */
  get isBusy(): boolean {
    return this.#loads.count > 0;
  }

  /** Whether the next uncached read should throw MISS and go to the thread pool, instead of blocking the main thread. */
  shouldMiss(isForcedSync: boolean): boolean {
    if (this.#paused !== undefined) return true;
    if (isForcedSync) return false;
    return (this.mode.isAsynchronous || this.#hasCompany()) && !this.#scheduler.takeProbe();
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

  /** Whether a write may replace this uncached record without reading it (counts/approximation.ts). `hash` is salted. */
  maySkip(space: SlotSpace, database: number, hash: number): boolean {
    if (space.approximation?.mayReplace(hash) !== true || database === INTERNAL_DATABASE || space.isInDoubt)
      return false;
    return space.keySnapshots === undefined && this.#needsOldValues?.(space) !== true;
  }

  /** Reads a record synchronously. Returns undefined if it has read only a head, which is then in the record's pin. */
  readRecordSync(entry: MissedEntry, kind: WorkKind): StoredValue | undefined {
    const { space, databaseKey, isStubEnough = false } = entry;
    const stored = this.readSync(
      { space, databaseKey, isStubEnough, isHeadEnough: entry.isHeadEnough === true && this.#cache.pins.hasRoom },
      kind,
    );
    if (entry.isOverwrite) this.readers.of(kind, entry.space.table).overwriteCount++;
    if (!isLoneHead(stored)) return stored;
    this.heads.keep(entry, stored.head);
    return undefined;
  }

  /** Reads one value synchronously. Any failure other than damage stops the node. */
  readSync(
    entry: Pick<MissedEntry, "space" | "databaseKey" | "isHeadEnough" | "isStubEnough">,
    kind: WorkKind,
  ): StoredValue {
    const { space, databaseKey: key, isHeadEnough = false } = entry;
    const startMs = this.#clock.monotonicMs();
    let stored: StoredValue;
    try {
      stored = readWholeSync(this.#store, key, isHeadEnough);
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
    const reader = this.readers.of(kind, space.table);
    reader.readCount++;
    this.#scheduler.noteBlocking(reader, startMs, stored.value?.length ?? 0);
    this.syncReadCount++;
    this.#cache.stubs.noteRead(space, stored, entry.isStubEnough === true);
    return withTrustedHead(space, stored);
  }

  /**
   * Starts loading a record on the thread pool before a command needs it, and returns true.
   * Returns false if the lookup will need no read, if reads are fast, or if the table has too many reads pending.
   */
  readAhead({ space, database, key, need }: WantedRecord, kind: WorkKind): boolean {
    if (space.isComplete || !shouldOverlap(this.mode)) return false;
    const keyspace = space.databases?.keyspaces[database] ?? database;
    const { buf, start, end } = key;
    const { generation } = space;
    const plainHash = hash32(space.hashKey, buf, start, end) >>> 0;
    const hash = (plainHash ^ saltOf(keyspace)) >>> 0;
    if (this.#cache.index.find(generation, hash, buf, start, end) !== 0 || !this.#cache.mayBeStored(space, hash))
      return false;
    if (need === "nothing" && this.maySkip(space, database, hash)) return false;
    if (this.#cache.stubs.find({ space, key, need }, hash) !== undefined) return false;
    if (!this.#allowanceOf(this.readers.of(kind, space.table)).hasRoom(space.table)) return false;
    const databaseKey = recordKey({ generation, keyspace }, plainHash, key);
    const name = databaseKey.subarray(recordKeyOffset(databaseKey));
    const entry = {
      space,
      pageFlag: 0,
      hash,
      key: name,
      databaseKey,
      isHeadEnough: need === "header",
      isOverwrite: need === "nothing",
      isStubEnough: isStubEnough(need),
    };
    if (entry.isHeadEnough && this.#cache.pins.findCopy(entry, false) !== undefined) return false;
    this.loadAhead(entry, kind);
    return true;
  }

  /** Starts loading an entry that no command waits for yet. A command that needs it will get any error itself. */
  loadAhead(entry: MissedEntry, kind: WorkKind): void {
    this.#request(entry, kind, URGENCY.ahead).catch(() => undefined);
  }

  /** Loads the one entry that a command waits for on the thread pool. Resolves when the entry is cached. */
  load(entry: MissedEntry, kind: WorkKind): Promise<void> {
    this.#endGroup();
    return this.#request(entry, kind, URGENCY.single);
  }

  /** Loads any number of entries for one command. They take turns with the reads of the table's other commands. */
  async loadAll(entries: readonly MissedEntry[], kind: WorkKind): Promise<void> {
    this.#endGroup();
    await Promise.all(entries.map((entry) => this.#request(entry, kind, URGENCY.grouped)));
  }

  /** Like `loadAll`, but returns the stored pages instead of caching them. The caller must detect pages that change meanwhile. */
  async fetchPages(
    space: SlotSpace,
    databaseKeys: readonly Buffer[],
    kind: WorkKind,
  ): Promise<readonly (Buffer | undefined)[]> {
    const reader = this.readers.of(kind, space.table);
    this.#endGroup();
    const fetches = databaseKeys.map((databaseKey): Fetch => {
      return {
        entry: { space, databaseKey },
        loaded: Promise.withResolvers(),
        reader,
        isTaken: false,
        value: undefined,
      };
    });
    for (const fetch of fetches) this.#scheduler.add(fetch, this.#openGroup());
    await Promise.all(fetches.map(({ loaded }) => loaded.promise));
    return fetches.map(({ value }) => value);
  }

  /** Awaits a range read of background work. The read is counted for that work, and gets its share of a saturated disk. */
  awaitRange<Result>(kind: WorkKind, reading: Promise<Result>): Promise<Result> {
    return this.#scheduler.awaitRange(this.readers.of(kind), reading);
  }

  /** Returns an iterator whose reads pass through `awaitRange`. */
  share(kind: WorkKind, iterator: StoreIterator): StoreIterator {
    return {
      next: (count, maxBytes) => this.awaitRange(kind, iterator.next(count, maxBytes)),
      close: () => iterator.close(),
    };
  }

  #request(wanted: MissedEntry, kind: WorkKind, asked: number): Promise<void> {
    const entry = wanted.isHeadEnough && !this.#cache.pins.hasRoom ? { ...wanted, isHeadEnough: false } : wanted;
    const reader = this.readers.of(kind, entry.space.table);
    const urgency = reader.isMaintenance ? URGENCY.maintenance : asked;
    const group = asked === URGENCY.single ? undefined : this.#openGroup();
    let load = this.#loads.find(entry);
    if (load === undefined) {
      const allowance = asked === URGENCY.ahead ? this.#allowanceOf(reader) : undefined;
      allowance?.add(entry.space.table, 1);
      load = { entry, loaded: Promise.withResolvers(), reader, isTaken: false, urgency, allowance };
      this.#loads.add(load);
      reader.readCount++;
      if (entry.isOverwrite) reader.overwriteCount++;
      this.#scheduler.add(load, group);
    } else if (urgency > load.urgency) {
      load.urgency = urgency;
      this.#scheduler.promote(load, reader, group);
    }
    // If the head is being read already, the command that needs the body misses once more.
    if (load.entry.isHeadEnough && !entry.isHeadEnough) load.entry = entry;
    return load.loaded.promise;
  }

  #allowanceOf({ kind }: Reader): SharedLimit {
    return kind === "command" ? this.#commandsAhead : this.#backgroundAhead;
  }

  #openGroup(): number {
    if (this.#isGroupOpen) return this.#group;
    this.#isGroupOpen = true;
    void Promise.resolve().then(this.#endGroup);
    return ++this.#group;
  }

  readonly #endGroup = (): void => {
    this.#isGroupOpen = false;
  };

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

  async #read(batch: readonly Wanted[]): Promise<void> {
    try {
      const stale = await this.#readIntoCache(batch);
      if (stale.length > 0) await this.#readIntoCache(stale);
      for (const { loaded } of batch) loaded.resolve();
    } catch (error) {
      if (isStoreDamage(error)) for (const { entry } of batch) this.#suspect(entry.databaseKey);
      for (const { loaded } of batch) loaded.reject(error);
    }
    for (const wanted of batch) {
      if (!isLoad(wanted)) continue;
      this.#loads.remove(wanted);
      wanted.allowance?.add(wanted.entry.space.table, -1);
    }
  }

  /** Reads a batch on the pool and caches the results. Returns the reads that a flush has made stale. */
  async #readIntoCache(job: readonly Wanted[]): Promise<readonly Wanted[]> {
    // Wait while the database is being reopened. Reads that have already started are safe, because closing waits for them.
    while (this.#paused !== undefined) await this.#paused.resumed;
    const batch = job.filter((wanted) => !isLoad(wanted) || isLive(wanted.entry));
    const settleCounts = batch.map(({ entry }) => entry.space.settleCount);
    const values = await readWhole(
      this.#pool,
      batch.map(({ entry }) => entry),
    );
    this.asyncReadCount += batch.length;
    const stale: Wanted[] = [];
    for (const [i, wanted] of batch.entries()) {
      if (!isLoad(wanted)) {
        wanted.value = values[i]?.value;
        continue;
      }
      const { space, pageFlag, hash, key, databaseKey } = wanted.entry;
      const { generation } = space;
      if (!isLive(wanted.entry)) continue;
      const stored = withTrustedHead(space, values[i] as StoredValue);
      const { value, head } = stored;
      this.#cache.stubs.noteRead(space, stored, wanted.entry.isStubEnough === true);
      const settleCount = settleCounts[i] as number;
      const isCurrent =
        settleCount === space.settleCount ||
        (values[i] !== TORN && this.#cache.pins.coversRead(wanted.entry, settleCount));
      if (!isCurrent) stale.push(wanted);
      // The long record's head and body do not match.
      // Make the command's next attempt read it synchronously, and report any damage.
      else if (values[i] === TORN) this.#suspect(databaseKey);
      else if (!isLoneHead(stored)) {
        this.#cache.insertRead({ generation, pageFlag, hash, key, value, head });
        this.loadedCount++;
      } else if (this.#cache.index.find(generation, hash, key, 0, key.length) === 0)
        this.heads.keep(wanted.entry, stored.head);
    }
    this.#cache.trim();
    return stale;
  }
}

function isLoad(wanted: Wanted): wanted is Load {
  return "urgency" in wanted;
}

/** Whether the entry still belongs to its slot's data. */
function isLive({ space, databaseKey }: MissedEntry): boolean {
  return generationOf(databaseKey) === space.generation && !space.isDropped;
}

/**
 * Removes `head` from a read result if a failed batch of the slot may still appear in the database (`isInDoubt`).
 * That batch could replace the record's body, so the next flush must not build on the stored body.
 * Without `head`, the cache creates no BodyMap, and that flush writes a whole new body.
 */
function withTrustedHead(space: SlotSpace, stored: StoredValue): StoredValue {
  return space.isInDoubt && !isLoneHead(stored) ? { value: stored.value, head: undefined } : stored;
}
