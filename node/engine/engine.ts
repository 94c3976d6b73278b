/**
 * The engine holds the node's data: one database, one cache in front of it, and the state of each slot.
 * It also runs the background workers: flusher, collectors, expirer, sweeper, index builder and merger. A write is executed like this:
 *
 *   const space = engine.openSlot({ table, slot, hashKey }, replica)
 *   const tx = engine.begin(space, nowMs, seed)
 *   run the command on tx. If it throws MISS: tx.rollback(), await tx.loadMissed(), and begin again
 *   if (tx.commit()) { append the log entry; space.setApplied(index, term, crc); space.advanceTime(nowMs) }
 *
 * Invariants
 * - A slot has one transaction at a time, which begins and ends within one event-loop iteration.
 * - The exception is a lasting transaction (`beginLasting`). While it is open, other transactions only read its slot.
 * - A generation is never used twice.
 */

import { assert } from "../base/assert.ts";
import { writeU64 } from "../base/bytes/bytes.ts";
import type { Clock } from "../base/clock.ts";
import { codeOf } from "../base/errors.ts";
import { Pace } from "../base/time/pace.ts";
import { TimeAccount } from "../base/time/time-account.ts";
import type { WorkKind } from "../base/time/work-kinds.ts";
import type { WorkingMemory } from "../resp/working-memory.ts";
import type { BackgroundDeps } from "./background-rounds.ts";
import type { DirtyList } from "./cache/dirty-list.ts";
import { DirtyTracker } from "./cache/dirty-tracker.ts";
import { ElasticCache } from "./cache/elastic-cache.ts";
import { RecordCache } from "./cache/record-cache.ts";
import { Slab } from "./cache/slab.ts";
import { Expirer } from "./cleanup/expirer.ts";
import { GarbageCollector } from "./cleanup/garbage.ts";
import { KeyspaceCollector } from "./cleanup/keyspace-collector.ts";
import { verifySize } from "./cleanup/size-check.ts";
import { Sweeper } from "./cleanup/sweeper.ts";
import { approximationOfCopy, EMPTY_APPROXIMATION } from "./counts/approximation.ts";
import { chunkBytesFor, type EngineOptions } from "./engine-options.ts";
import { Flusher, type FlusherDeps } from "./flush/flusher.ts";
import type { LogGate } from "./flush/job-writer.ts";
import { dropPagesAhead } from "./flush/pages-ahead.ts";
import { StoreLock } from "./flush/store-lock.ts";
import { StoreRecovery, type StoreRecoveryDeps } from "./flush/store-recovery.ts";
import {
  countersKey,
  droppedGenerationKey,
  type Generation,
  incomingGenerationKey,
  parseSlotKey,
  slotKey,
  slotKeyRange,
} from "./format/key-codec.ts";
import { decodeSlotRecord, encodeSlotRecord, type SlotRecord } from "./format/slot-record.ts";
import { IncomingGenerations } from "./incoming-generations.ts";
import { WholeIterator } from "./long-records/whole-iterator.ts";
import { readNextGeneration } from "./next-generation.ts";
import { IndexBuilder } from "./ordered/index-builder.ts";
import type { IndexState } from "./ordered/index-format.ts";
import { IndexMerger, type IndexWorkDeps } from "./ordered/index-merger.ts";
import { IndexSwitch } from "./ordered/index-switch.ts";
import { PinSet } from "./pins/pin-set.ts";
import type { MeasureSystem } from "./reads/device-times.ts";
import { HitCounts } from "./reads/hit-counts.ts";
import { ReadPath, type WantedRecord } from "./reads/read-path.ts";
import type { Reader } from "./reads/readers.ts";
import { RecordSampler } from "./reads/record-sampler.ts";
import { type SlotIdentity, SlotSpace } from "./slot-space.ts";
import {
  isStoreDamage,
  type Store,
  type StoreBatch,
  type StoreIterator,
  type StoreRange,
  type StoreSnapshot,
} from "./store/store.ts";
import { StubCheck } from "./stubs/stub-check.ts";
import type { Stubs } from "./stubs/stubs.ts";
import { Loads } from "./transactions/loads.ts";
import { OverlayTransaction } from "./transactions/overlay-transaction.ts";
import { SideTransactions } from "./transactions/side-transactions.ts";
import type { SlotChanges, TransactionDeps } from "./transactions/transaction-deps.ts";
import { FIRST_DRAFT_TREE, ValueDraft } from "./transactions/value-draft.ts";
import { type RecordCopy, ValueSnapshot, type ValueSnapshotDeps } from "./transactions/value-snapshot.ts";
import { HotWalk } from "./warming/hot-walk.ts";
import { WarmIntake } from "./warming/warm-intake.ts";

const NOTHING = Buffer.alloc(0);
/** Slot records read at a time when the database is opened. */
const OPEN_SLICE = 1024;

export interface EngineDeps {
  readonly memory: WorkingMemory;
  readonly store: Store;
  readonly clock: Clock;
  /** The node's time account. If absent, the engine creates its own. */
  readonly account?: TimeAccount;
  /** If absent, a read's whole duration counts as the disk's. */
  readonly measureSystem?: MeasureSystem | undefined;
  readonly log: LogGate;
  readonly fatal: StoreRecoveryDeps["fatal"];
  /** Called when damage makes the database refuse all writes. If this callback is given, damage is not fatal to the node. */
  readonly onUnwritable?: StoreRecoveryDeps["onUnwritable"];
  /** Called when a long record's body is missing. The store reports all other damage itself. */
  readonly onDamage?: ((error: unknown) => void) | undefined;
  /** See FlusherDeps. If absent, a slot may be flushed up to any log index. */
  readonly ceilingOf?: FlusherDeps["ceilingOf"];
  readonly commitIndexOf?: FlusherDeps["commitIndexOf"];
  /** See StoreRecoveryDeps. If absent, the disk is assumed to have room. */
  readonly makeDiskRoom?: StoreRecoveryDeps["makeDiskRoom"];
  /** Whether the disk is too full for optional work, such as building an ordered index. If absent, the disk is assumed to have room. */
  readonly isDiskLow?: () => boolean;
  /** Whether clients use the slot on this node. Warming spares the cached entries of such slots. */
  readonly isServed?: (space: SlotSpace) => boolean;
  /** See ExpirerDeps. */
  readonly isHeldUp?: (space: SlotSpace) => boolean;
  /** Whether writes to an approximate slot must read the records that they replace, for keyspace events. */
  readonly needsOldValues?: (space: SlotSpace) => boolean;
  /** Whether the slot's expiry index may list a record before its expiry (transactions/expiry-refresh.ts). If absent, it may not. */
  readonly mayKeepExpiryEntries?: (space: SlotSpace) => boolean;
  /** Called after a stub has differed from the database, and the slot has lost its stubs. */
  readonly onStubMismatch?: (space: SlotSpace) => void;
}

export interface EngineStats {
  readonly cacheBytes: number;
  readonly cacheEntries: number;
  readonly dirtyBytes: number;
  /** The number of open value snapshots and drafts. */
  readonly openValues: number;
  /** The number of records and pages that waiting commands have pinned. */
  readonly pins: number;
  readonly hits: number;
  readonly misses: number;
  readonly evictions: number;
  readonly flushes: number;
  readonly flushedBytes: number;
  readonly isReadAsynchronous: boolean;
  /** Whether reads wait in the queue because the disk is congested. */
  readonly hasReadBacklog: boolean;
  /** How many pieces of ordered indexes were read since the start. `indexPieceBytes` is the size of the pieces still in memory. */
  readonly indexReads: number;
  readonly indexPieceBytes: number;
}

export interface StoredSlot {
  readonly table: number;
  readonly slot: number;
  readonly record: SlotRecord;
}

export class Engine {
  readonly account: TimeAccount;
  readonly memory: WorkingMemory;
  readonly recovery: StoreRecovery;
  readonly lock: StoreLock;
  readonly flusher: Flusher;
  readonly elasticCache: ElasticCache;
  readonly garbage: GarbageCollector;
  readonly keyspaces: KeyspaceCollector;
  readonly expirer: Expirer;
  readonly sweeper: Sweeper;
  readonly incoming: IncomingGenerations;
  readonly sampler: RecordSampler;
  readonly indexes: IndexSwitch;
  readonly indexBuilder: IndexBuilder;
  readonly indexMerger: IndexMerger;
  readonly warmIntake: WarmIntake;
  readonly stubs: Stubs;
  readonly stubCheck: StubCheck;
  readonly #store: Store;
  readonly #onDamage: (error: unknown) => void;
  readonly #cache: RecordCache;
  readonly #reads: ReadPath;
  readonly #transaction: OverlayTransaction;
  readonly #sides: SideTransactions;
  readonly #lastingDeps: TransactionDeps;
  readonly #snapshotDeps: ValueSnapshotDeps;
  /** The slots by the low 32 bits of their generation, which is all that a cache entry stores of it. */
  readonly #byGeneration = new Map<number, SlotSpace>();
  readonly #spaces = new Map<string, SlotSpace>();
  #stored = new Map<string, StoredSlot>();
  readonly #hits = new HitCounts({
    countLookups: () => this.#transaction.hitCount + this.#sides.hitCount,
    countLoaded: () => this.#reads.loadedCount,
    countPins: () => this.#pinCount,
  });
  #nextGeneration: Generation = 1;
  /** Slots that were closed and are not dropped yet. */
  readonly #closed = new Map<string, SlotSpace>();

  constructor(options: EngineOptions, deps: EngineDeps) {
    const { store, clock, account = new TimeAccount(clock) } = deps;
    const slab = new Slab(chunkBytesFor(options.cacheBytes));
    const dirty = new DirtyTracker(slab);
    const cache = new RecordCache(options, { slab, dirty, spaces: this.#byGeneration });
    this.#onDamage = (error) => deps.onDamage?.(error);
    const readFailed = (error: unknown): void => {
      if (deps.onUnwritable === undefined || !isStoreDamage(error)) deps.fatal(error);
    };
    const reads = new ReadPath(options, { ...deps, cache, account, fatal: readFailed, onDamage: this.#onDamage });
    this.#store = store;
    this.account = account;
    this.memory = deps.memory;
    this.sampler = new RecordSampler(store, cache);
    this.#cache = cache;
    this.#reads = reads;
    this.#snapshotDeps = { cache, store, reads: this.#reads, loads: new Map(), fatal: readFailed };
    const changes = this.#slotChanges();
    this.stubs = cache.stubs;
    this.stubCheck = new StubCheck({
      stubs: cache.stubs,
      fetch: async (space, key) => (await reads.fetchPages(space, [key], "check"))[0],
      onMismatch: deps.onStubMismatch,
    });
    const { mayKeepExpiryEntries = () => false } = deps;
    const transactionDeps = { cache, reads, changes, stubCheck: this.stubCheck, mayKeepExpiryEntries };
    this.#transaction = new OverlayTransaction(transactionDeps);
    this.#sides = new SideTransactions(transactionDeps);
    this.#lastingDeps = { ...transactionDeps, isLasting: true };
    this.recovery = this.#createRecovery(deps);
    this.lock = new StoreLock({ store, cache, reads, recovery: this.recovery });
    this.flusher = this.#createFlusher(options, deps);
    this.elasticCache = new ElasticCache(options.cacheBytes, {
      cache,
      scaleDirtyLimit: (share) => this.flusher.scaleDirtyLimit(share),
    });
    this.incoming = new IncomingGenerations({
      store,
      write: this.lock.write,
      allot: (batch) => {
        const generation = this.#nextGeneration++;
        batch.put(countersKey(), this.#encodeCounters());
        return generation;
      },
      onDiscarded: () => this.garbage.noteDropped(),
    });
    const background = { store, cache, reads, clock, account, spaces: () => this.#spaces.values(), fatal: readFailed };
    this.garbage = new GarbageCollector({ ...background, runAlone: (work) => this.lock.runStep(work) });
    this.keyspaces = new KeyspaceCollector({
      ...background,
      begin: this.#beginFor("garbage"),
      relief: () => this.flusher.relief(),
      isHeldUp: (space) => this.flusher.isStuck || deps.isHeldUp?.(space) === true,
    });
    this.expirer = new Expirer({ ...background, begin: this.#beginFor("expiry"), isHeldUp: deps.isHeldUp });
    this.indexes = new IndexSwitch({ store, dirty, pieces: reads.pieces });
    const indexWork = this.#indexWorkDeps(background, deps);
    this.sweeper = new Sweeper({
      ...indexWork,
      expirer: this.expirer,
      runAlone: (work) => this.lock.runAlone(work),
      relief: () => this.flusher.relief(),
    });
    this.indexBuilder = new IndexBuilder({ ...indexWork, pieces: reads.pieces });
    this.indexMerger = new IndexMerger(indexWork);
    this.warmIntake = new WarmIntake({ cache, reads, clock, isServed: deps.isServed ?? (() => false) });
  }

  #createRecovery({ store, fatal, onUnwritable = fatal, makeDiskRoom = () => true }: EngineDeps): StoreRecovery {
    return new StoreRecovery({
      store,
      cache: this.#cache,
      reads: this.#reads,
      makeDiskRoom,
      onIndexRefused: (space) => this.indexes.distrust(space),
      onUnwritable,
      fatal,
    });
  }

  #createFlusher(options: EngineOptions, deps: EngineDeps): Flusher {
    return new Flusher(options, {
      ...deps,
      cache: this.#cache,
      lock: this.lock,
      recovery: this.recovery,
      pace: new Pace(this.account, "flush"),
      counters: () => this.#encodeCounters(),
      ceilingOf: deps.ceilingOf ?? (() => Number.POSITIVE_INFINITY),
      onDroppedMarked: () => this.garbage.noteMarked(),
    });
  }

  #slotChanges(): SlotChanges {
    return {
      switchGeneration: (space) => this.#switchGeneration(space),
      fail: (error) => {
        this.recovery.fail(error);
        throw error;
      },
    };
  }

  /** Returns a `begin` for background work, whose reads are counted for its kind. */
  #beginFor(kind: WorkKind): Engine["begin"] {
    const loads = new Loads(kind);
    return (space, nowMs, seed) => {
      const tx = this.begin(space, nowMs, seed);
      tx.loads = loads;
      return tx;
    };
  }

  #indexWorkDeps(background: BackgroundDeps, { isDiskLow }: EngineDeps): IndexWorkDeps {
    return {
      ...background,
      indexes: this.indexes,
      runAlone: (work) => this.lock.runStep(work),
      write: (batch) => this.lock.write(batch, { sync: true }),
      isDiskLow: isDiskLow ?? (() => false),
    };
  }

  /** Opens the database and reads its slot records. */
  async open(): Promise<void> {
    await this.#store.open();
    const iterator = this.#store.iterate(slotKeyRange());
    for (;;) {
      const entries = await iterator.next(OPEN_SLICE);
      if (entries.length === 0) break;
      for (const { key, value } of entries) {
        const { table, slot } = parseSlotKey(key);
        this.#stored.set(nameOf(table, slot), { table, slot, record: decodeSlotRecord(value) });
      }
    }
    await iterator.close();
    const generations = this.#stored.values().map(({ record }) => record.generation);
    const unused = await readNextGeneration(this.#store, generations);
    this.#nextGeneration = Math.max(this.#nextGeneration, unused);
    await this.incoming.recover();
  }

  /** Starts the background workers. */
  start(): void {
    this.flusher.start();
    this.garbage.start();
    this.keyspaces.start();
    this.expirer.start();
    this.sweeper.start();
    this.indexBuilder.start();
    this.indexMerger.start();
  }

  /** Flushes all that can be flushed and closes the database. Idempotent. */
  async close(): Promise<void> {
    await this.abandon();
    try {
      await this.flusher.flushRest();
    } finally {
      this.#reads.stop();
      await this.#store.close();
    }
  }

  /** Stops the background work without a flush, as a crash would. The database stays open. */
  async abandon(): Promise<void> {
    const parts = [
      this.indexBuilder,
      this.indexMerger,
      this.sweeper,
      this.expirer,
      this.keyspaces,
      this.garbage,
      this.flusher,
    ];
    await Promise.all(parts.map((part) => part.stop()));
  }

  /** Returns the slots that were found in the database at startup, and have been neither opened nor dropped since. */
  storedSlots(): readonly StoredSlot[] {
    return [...this.#stored.values()];
  }

  /** The state of an open slot. */
  slot(table: number, slot: number): SlotSpace | undefined {
    return this.#spaces.get(nameOf(table, slot));
  }

  /**
   * Opens a slot with the stored data of `replica`, or empty if there is none.
   * Stored data of another replica of the slot is dropped. Nothing is written until the slot has data.
   */
  openSlot(identity: SlotIdentity, replica: number): SlotSpace {
    const name = nameOf(identity.table, identity.slot);
    assert(!this.#spaces.has(name), "a slot is opened once");
    const stored = this.#stored.get(name)?.record;
    this.#stored.delete(name);
    const isSame = stored?.replica === replica;
    const record = isSame ? stored : this.#newRecord(replica, identity.isApproximate);
    const space = new SlotSpace(identity, record, !isSame || isEmpty(record));
    if (!isSame) space.nextExpiryMs = Number.POSITIVE_INFINITY;
    this.#spaces.set(name, space);
    this.#byGeneration.set(space.generation | 0, space);
    if (stored !== undefined && !isSame) {
      space.droppedGenerations.push(stored.generation);
      this.#cache.dirty.enqueue(space);
    }
    if (isSame) {
      this.garbage.noteStored(space);
      this.indexes.load(space);
    }
    return space;
  }

  /** Closes an open slot, and discards its unflushed changes. */
  closeSlot(table: number, slot: number): void {
    const name = nameOf(table, slot);
    const space = this.#spaces.get(name);
    if (space === undefined) return;
    space.isDropped = true;
    space.dropStubs();
    this.#closed.set(name, space);
    this.#spaces.delete(name);
    this.#byGeneration.delete(space.generation | 0);
    this.#cache.dirty.abandon(space);
    this.#cache.dirty.forget(space);
    this.indexes.forget(space);
  }

  /**
   * Drops a slot's data, whether or not the slot is open. Resolves when the drop is durable.
   * The collector deletes the data later.
   * Rejects with StoreFull while the disk is full. The caller must then retry before it opens the slot again.
   */
  async dropSlot(table: number, slot: number): Promise<void> {
    this.closeSlot(table, slot);
    await this.lock.runAlone(async () => {
      await this.incoming.discardKept({ table, slot });
      const [stored] = await this.#store.getMany([slotKey(table, slot)]);
      const batch = this.#store.newBatch();
      this.#markStored(batch, { table, slot }, stored);
      batch.delete(slotKey(table, slot));
      batch.put(countersKey(), this.#encodeCounters());
      await this.lock.write(batch, { sync: true });
    });
    this.#stored.delete(nameOf(table, slot));
    this.#closed.delete(nameOf(table, slot));
    this.garbage.noteDropped();
  }

  /**
   * Installs a received snapshot: switches the slot to the generation in `record`, and drops the slot's old data.
   * The switch is atomic and durable. No command may run on the slot meanwhile.
   * The `log` callback must record the switch in the binlog. It is called before the database changes.
   * If the disk is full, this rejects with StoreFull before calling `log`.
   */
  async adopt(space: SlotSpace, copied: SlotRecord, log: () => Promise<void>): Promise<void> {
    const record = space.approximation
      ? { ...copied, isSizeVerified: false, approximation: approximationOfCopy(copied.sizeBytes) }
      : copied;
    await this.lock.runAlone(async () => {
      const [stored] = await this.#store.getMany([slotKey(space.table, space.slot)]);
      const index = await this.indexes.fetch(record);
      await log();
      const batch = this.#store.newBatch();
      this.#markStored(batch, space, stored);
      batch.delete(incomingGenerationKey(record.generation));
      batch.put(slotKey(space.table, space.slot), encodeSlotRecord(record));
      batch.put(countersKey(), this.#encodeCounters());
      await this.lock.write(batch, { sync: true });
      this.garbage.noteObsolete(space, space.flushed);
      space.flushed = record;
      // Reset the in-memory state to the new record, unless the replica was dropped while the batch was being written.
      if (!space.isDropped) this.#restore(space, index);
    });
    this.garbage.noteDropped();
  }

  /**
   * Starts a transaction on a slot (see OverlayTransaction). For a write, `nowMs` is the log entry's time.
   * For a read, it is the later of the wall clock and the slot's time.
   */
  begin(space: SlotSpace, nowMs: number, seed: number): OverlayTransaction {
    this.#transaction.begin(space, nowMs, seed);
    return this.#transaction;
  }

  /**
   * Starts a transaction on a further slot while the transaction from `begin` is open, for a command that spans slots.
   * The slot must have no open transaction. The new transaction shares the first one's loads, and must end before it.
   */
  beginBeside(space: SlotSpace, nowMs: number, seed: number): OverlayTransaction {
    assert(this.#transaction.isOpen, "a further transaction begins beside the first");
    const tx = this.#sides.take();
    tx.begin(space, nowMs, seed);
    tx.loads = this.#transaction.loads;
    return tx;
  }

  /**
   * Starts a transaction that may stay open over many event-loop iterations, and reads records and pages on this thread.
   * It may be committed only if the slot has not changed meanwhile. It can always be rolled back.
   */
  beginLasting(space: SlotSpace, nowMs: number, seed: number): OverlayTransaction {
    const tx = new OverlayTransaction(this.#lastingDeps);
    tx.begin(space, nowMs, seed);
    tx.readSynchronously();
    return tx;
  }

  /**
   * Starts to load a record into the cache on the thread pool. Returns false instead if the record is cached, known to be absent,
   * or quick to read.
   */
  readAhead(wanted: WantedRecord, kind: WorkKind = "command"): boolean {
    return this.#reads.readAhead(wanted, kind);
  }

  /**
   * Iterates over a range of a live generation at `snapshot`, and joins the heads and bodies of long records.
   * The iterator must be closed.
   */
  iterateWhole(range: StoreRange, snapshot: StoreSnapshot, kind: "copy" | "verify" = "copy"): StoreIterator {
    return this.#reads.share(kind, new WholeIterator(this.#store, range, { snapshot, onDamage: this.#onDamage }));
  }

  /** Begins a walk over the cached records of the slots, which another replica can take (`warmIntake`). */
  walkHotRecords(spaces: Iterable<SlotSpace>): HotWalk {
    return new HotWalk(this.#cache, spaces);
  }

  /** Opens an empty set of pins, which must be released. All pins together may copy as much as the largest reply. */
  openPins(): PinSet {
    this.#cache.pins.limitBytes = this.memory.maxReplyBytes;
    return new PinSet(this.#cache, this.#reads, this.#hits);
  }

  /** Whether the database is open, and its reads are too slow for the command thread. */
  get isDiskRemote(): boolean {
    return this.#reads.mode.isAsynchronous && this.#reads.pauseEnd === undefined;
  }

  /** Opens a snapshot that preserves the current value of a record that was just read. The snapshot must be closed. */
  openSnapshot(space: SlotSpace, record: RecordCopy): ValueSnapshot {
    return new ValueSnapshot(space, record, this.#snapshotDeps);
  }

  /** Opens a draft, in which a value is built outside the slot over several turns. The draft must be closed. */
  openDraft(origin: SlotSpace): ValueDraft {
    const space = new SlotSpace(origin, { ...this.#newRecord(origin.replica), nextTreeId: FIRST_DRAFT_TREE }, false);
    this.#byGeneration.set(space.generation | 0, space);
    return new ValueDraft(space, origin, {
      cache: this.#cache,
      tx: this.#transaction,
      pace: new Pace(this.account, "command", origin.table),
      forget: () => this.#byGeneration.delete(space.generation | 0),
      fail: (error) => this.recovery.fail(error),
    });
  }

  /**
   * Rolls a slot back to its flushed state, after the log has refused entries that were already executed.
   * The caller must block the slot's commands until this resolves, and then replay the log up to the index `limit`.
   * Does nothing if the database may contain later entries. Without `limit`, all unflushed changes are given up.
   */
  async revert(space: SlotSpace, limit?: number): Promise<void> {
    const { generation } = space;
    await this.lock.runOnceOpen(async () => {
      const index = await this.indexes.fetch(space.flushed);
      if (limit === undefined || this.recovery.storedIndex(space) <= limit) this.#restore(space, index, limit);
    });
    if (generation !== space.generation) this.garbage.noteDropped();
  }

  /**
   * Deletes the pages that an unfinished flush has stored ahead of its final batch (pages-ahead.ts).
   * Call it when the log entries that created those pages are truncated. Does nothing if the disk is full.
   */
  async dropPagesAhead(space: SlotSpace): Promise<void> {
    const { lock } = this;
    try {
      await lock.runAlone(() => dropPagesAhead(space, this.#store, (batch) => lock.write(batch, { sync: true })));
    } catch (error) {
      if (codeOf(error) !== "StoreFull") throw error;
    }
  }

  /**
   * Queues a flush for a slot whose applied index has advanced without a change of data.
   * Otherwise its log entries would have to be retained.
   */
  noteApplied(space: SlotSpace): void {
    this.#cache.dirty.enqueue(space);
  }

  /** Measures the slot's data in the database, and corrects the slot's `sizeBytes` (size-check.ts). */
  verifySize(space: SlotSpace, signal: AbortSignal): Promise<void> {
    const runAlone = (work: () => Promise<void>) => this.lock.runAlone(work);
    const pace = new Pace(this.account, "check", space.table);
    return verifySize(space, { store: this.#store, pace, dirty: this.#cache.dirty, runAlone }, signal);
  }

  /** Returns the highest log index that is durable in the database. Recovery does not need the entries up to this index. */
  durableIndex(space: SlotSpace): number {
    return space.flushed.applied.index;
  }

  /** Limits the concurrent reads on the thread pool. Infinity restores the limit of the `poolReads` option. */
  limitReads(count: number): void {
    this.#reads.limitJobs(count);
  }

  /** Records and pages that were read from the database since the start. */
  get diskReadCount(): number {
    return this.#reads.syncReadCount + this.#reads.asyncReadCount;
  }

  /** Returns the total time in which the table's commands have read from the database on the command thread. */
  blockedReadMsOf(table: number): number {
    return this.#reads.readers.of("command", table).blockedMs;
  }

  /** Each table's and each background job's use of the database. */
  get readers(): readonly Reader[] {
    return this.#reads.readers.all();
  }

  /** Awaits a read that background work makes from a pin or an iterator of its own. See `ReadPath.awaitRange`. */
  awaitRange<Result>(kind: WorkKind, reading: Promise<Result>): Promise<Result> {
    return this.#reads.awaitRange(kind, reading);
  }

  /** Returns the cache's hits and misses for users. Neither count decreases. Unlike in `stats`, a read-ahead is a miss too. */
  measureCacheUse(): { readonly hits: number; readonly misses: number } {
    return { hits: this.#hits.measure(), misses: this.diskReadCount };
  }

  get stats(): EngineStats {
    return {
      cacheBytes: this.#cache.sizeBytes,
      cacheEntries: this.#cache.index.count,
      dirtyBytes: this.#cache.dirty.sizeBytes,
      openValues: this.#cache.readers.count + this.#byGeneration.size - this.#spaces.size,
      pins: this.#pinCount,
      hits: this.#transaction.hitCount + this.#sides.hitCount,
      misses: this.#transaction.missCount + this.#sides.missCount,
      evictions: this.#cache.evictionCount,
      flushes: this.flusher.flushCount,
      flushedBytes: this.flusher.flushedBytes,
      isReadAsynchronous: this.#reads.mode.isAsynchronous,
      hasReadBacklog: this.#reads.isBacklogged,
      indexReads: this.#reads.pieces.readCount,
      indexPieceBytes: this.#reads.pieces.sizeBytes,
    };
  }

  /** The pins that commands hold, without those of recent heads. */
  get #pinCount(): number {
    return this.#cache.pins.holdCount - this.#reads.heads.count;
  }

  /** Marks a slot's stored generations as dropped: the generation in its slot record, and any with pages written ahead of a flush. */
  #markStored(batch: StoreBatch, { table, slot }: Omit<StoredSlot, "record">, stored: Buffer | undefined): void {
    if (stored !== undefined) batch.put(droppedGenerationKey(decodeSlotRecord(stored).generation), NOTHING);
    const space = this.slot(table, slot) ?? this.#closed.get(nameOf(table, slot));
    for (const generation of space?.markedGenerations ?? []) {
      batch.delete(incomingGenerationKey(generation));
      batch.put(droppedGenerationKey(generation), NOTHING);
    }
  }

  /** Resets the slot to `space.flushed`. All dirty changes are discarded, including the expirer's recent removals. */
  #restore(space: SlotSpace, index: IndexState | undefined, replayIndex = 0): void {
    const { dirty } = this.#cache;
    this.flusher.noteRollback(space, replayIndex);
    this.#cache.dropListed(dirty.abandon(space));
    dirty.forget(space);
    this.#byGeneration.delete(space.generation | 0);
    space.restoreFlushed();
    this.indexes.restore(space, index);
    this.#byGeneration.set(space.generation | 0, space);
  }

  #newRecord(replica: number, isApproximate = false): SlotRecord {
    return {
      replica,
      generation: this.#nextGeneration++,
      applied: { index: 0, term: 0, crc: 0 },
      nowMs: 0,
      keyCount: 0,
      expiringCount: 0,
      nextTreeId: 1,
      sizeBytes: 0,
      ...(isApproximate && { isSizeVerified: true, approximation: EMPTY_APPROXIMATION }),
    };
  }

  #switchGeneration(space: SlotSpace): readonly DirtyList[] {
    const abandoned = this.#cache.dirty.abandon(space);
    this.#byGeneration.delete(space.generation | 0);
    space.droppedGenerations.push(space.generation);
    space.generation = this.#nextGeneration++;
    this.#byGeneration.set(space.generation | 0, space);
    space.startEmpty();
    this.indexes.startEmpty(space);
    this.#cache.dirty.enqueue(space);
    this.garbage.noteDropped();
    return abandoned;
  }

  #encodeCounters(): Buffer {
    const counters = Buffer.allocUnsafe(8);
    writeU64(counters, 0, this.#nextGeneration);
    return counters;
  }
}

/** Whether the slot record proves that its generation is empty: it has no keys, and has never had a tree. */
function isEmpty(record: SlotRecord): boolean {
  if (record.approximation !== undefined) return false;
  return record.keyCount === 0 && record.sizeBytes === 0 && record.nextTreeId === 1;
}

function nameOf(table: number, slot: number): string {
  return `${table}/${slot}`;
}
