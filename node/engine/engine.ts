/**
 * The node's data: one database, one cache in front of it, the slots' states, and what runs behind them (flusher,
 * collectors, expirer, index builder and merger). Those who execute log entries use it like this:
 *
 *   const space = engine.openSlot({ table, slot, hashKey }, replica)
 *   const tx = engine.begin(space, nowMs, seed)
 *   try { run the command on tx } catch MISS → tx.rollback(), await tx.loadMissed(), again
 *   if (tx.commit()) append the entry; space.setApplied(index, term, crc); space.advanceTime(nowMs)
 *
 * Invariants: one transaction a slot at a time, from `begin` to its end in one turn; a generation is never used twice.
 * Only a lasting transaction stays open for longer, and other transactions only read its slot meanwhile.
 */

import { assert } from "../base/assert.ts";
import { type BufferRange, readU64, writeU64 } from "../base/bytes/bytes.ts";
import type { Clock } from "../base/clock.ts";
import { codeOf } from "../base/errors.ts";
import { Pace } from "../base/time/pace.ts";
import { TimeAccount } from "../base/time/time-account.ts";
import { MAX_FEATURE_LEVEL } from "../meta/protocol-version.ts";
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
import { chunkBytesFor, type EngineOptions } from "./engine-options.ts";
import { Flusher, type FlusherDeps, type LogGate } from "./flush/flusher.ts";
import { dropPagesAhead } from "./flush/pages-ahead.ts";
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
import { RecordWriter, type RecordWriterDeps } from "./long-records/record-writer.ts";
import { WholeIterator } from "./long-records/whole-iterator.ts";
import { IndexBuilder } from "./ordered/index-builder.ts";
import { IndexMerger, type IndexWorkDeps } from "./ordered/index-merger.ts";
import { IndexSwitch } from "./ordered/index-switch.ts";
import { ReadPath } from "./reads/read-path.ts";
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
import { OverlayTransaction } from "./transactions/overlay-transaction.ts";
import { SideTransactions } from "./transactions/side-transactions.ts";
import type { SlotChanges, TransactionDeps } from "./transactions/transaction-deps.ts";
import { FIRST_DRAFT_TREE, ValueDraft } from "./transactions/value-draft.ts";
import { type RecordCopy, ValueSnapshot, type ValueSnapshotDeps } from "./transactions/value-snapshot.ts";

const NOTHING = Buffer.alloc(0);
/** Slot records read at a time when the database is opened. */
const OPEN_SLICE = 1024;

export interface EngineDeps extends Partial<RecordWriterDeps> {
  readonly store: Store;
  readonly clock: Clock;
  /** The node's. Absent: one of its own. */
  readonly account?: TimeAccount;
  readonly log: LogGate;
  readonly fatal: FlusherDeps["fatal"];
  /** Damage does not end the node if this is given. It is notified when the database takes no more writes because of damage. */
  readonly onUnwritable?: FlusherDeps["onUnwritable"];
  /** Is notified of a long record that has lost its body. The store reports all other damage itself. */
  readonly onDamage?: ((error: unknown) => void) | undefined;
  /** See FlusherDeps; no ceiling when absent. */
  readonly ceilingOf?: FlusherDeps["ceilingOf"];
  readonly commitIndexOf?: FlusherDeps["commitIndexOf"];
  /** See FlusherDeps; always when absent. */
  readonly hasRoom?: FlusherDeps["hasRoom"];
  /** Whether the disk has so little room that no ordered index is built; never when absent. */
  readonly isDiskLow?: () => boolean;
}

export interface EngineStats {
  readonly cacheBytes: number;
  readonly cacheEntries: number;
  readonly dirtyBytes: number;
  /** Snapshots and drafts of values that are open. */
  readonly openValues: number;
  readonly hits: number;
  readonly misses: number;
  readonly evictions: number;
  readonly flushes: number;
  readonly flushedBytes: number;
  readonly isReadAsynchronous: boolean;
  /** Pieces of ordered indexes that were read since the start, and the bytes of those that are kept. */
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
  readonly flusher: Flusher;
  readonly writer: RecordWriter;
  readonly elasticCache: ElasticCache;
  readonly garbage: GarbageCollector;
  readonly keyspaces: KeyspaceCollector;
  readonly expirer: Expirer;
  readonly incoming: IncomingGenerations;
  readonly sampler: RecordSampler;
  readonly indexes: IndexSwitch;
  readonly indexBuilder: IndexBuilder;
  readonly indexMerger: IndexMerger;
  readonly #store: Store;
  readonly #onDamage: (error: unknown) => void;
  readonly #cache: RecordCache;
  readonly #reads: ReadPath;
  readonly #transaction: OverlayTransaction;
  readonly #sides: SideTransactions;
  readonly #lastingDeps: TransactionDeps;
  readonly #snapshotDeps: ValueSnapshotDeps;
  /** By the low 32 bits of the generation: what the cache knows entries by. */
  readonly #byGeneration = new Map<number, SlotSpace>();
  readonly #spaces = new Map<string, SlotSpace>();
  #stored = new Map<string, StoredSlot>();
  #nextGeneration: Generation = 1;
  /** Slots that were closed and are not dropped yet. */
  readonly #closed = new Map<string, SlotSpace>();

  constructor(options: EngineOptions, deps: EngineDeps) {
    const { store, clock, account = new TimeAccount(clock) } = deps;
    const slab = new Slab(chunkBytesFor(options.cacheBytes));
    const dirty = new DirtyTracker(slab);
    const cache = new RecordCache(options, { slab, dirty, spaces: this.#byGeneration });
    this.#onDamage = (error) => deps.onDamage?.(error);
    this.writer = new RecordWriter({ level: deps.level ?? (() => MAX_FEATURE_LEVEL), raiseVersion: deps.raiseVersion });
    const readFailed = (error: unknown): void => {
      if (deps.onUnwritable === undefined || !isStoreDamage(error)) deps.fatal(error);
    };
    const reads = new ReadPath(options, { store, cache, clock, account, fatal: readFailed, onDamage: this.#onDamage });
    this.#store = store;
    this.account = account;
    this.sampler = new RecordSampler(store, cache);
    this.#cache = cache;
    this.#reads = reads;
    this.#snapshotDeps = { cache, store, loads: new Map(), fatal: readFailed };
    const changes: SlotChanges = {
      switchGeneration: (space) => this.#switchGeneration(space),
      fail: (error) => {
        this.flusher.fail(error);
        throw error;
      },
    };
    this.#transaction = new OverlayTransaction({ cache, reads, changes });
    this.#sides = new SideTransactions({ cache, reads, changes });
    this.#lastingDeps = { cache, reads, changes, isLasting: true };
    this.flusher = new Flusher(options, {
      store,
      cache,
      reads,
      writer: this.writer,
      clock,
      pace: new Pace(account, "flush"),
      log: deps.log,
      counters: () => this.#encodeCounters(),
      commitIndexOf: deps.commitIndexOf,
      ceilingOf: deps.ceilingOf ?? (() => Number.POSITIVE_INFINITY),
      hasRoom: deps.hasRoom ?? (() => true),
      onDroppedMarked: () => this.garbage.noteMarked(),
      onIndexRefused: (space) => this.indexes.distrust(space),
      onUnwritable: deps.onUnwritable ?? deps.fatal,
      fatal: deps.fatal,
    });
    this.elasticCache = new ElasticCache(options.cacheBytes, {
      cache,
      scaleDirtyLimit: (share) => this.flusher.scaleDirtyLimit(share),
    });
    this.incoming = new IncomingGenerations({
      store,
      write: (batch, how) => this.flusher.write(batch, how),
      allot: (batch) => {
        const generation = this.#nextGeneration++;
        batch.put(countersKey(), this.#encodeCounters());
        return generation;
      },
      onDiscarded: () => this.garbage.noteDropped(),
    });
    const background = { store, cache, clock, account, spaces: () => this.#spaces.values(), fatal: readFailed };
    this.garbage = new GarbageCollector({ ...background, runAlone: (work) => this.flusher.runAlone(work) });
    const begin = (space: SlotSpace, nowMs: number, seed: number) => this.begin(space, nowMs, seed);
    this.keyspaces = new KeyspaceCollector({ ...background, begin, isBehind: () => this.flusher.writeDelayMs() > 0 });
    this.expirer = new Expirer({ ...background, begin });
    this.indexes = new IndexSwitch({ store, dirty, pieces: reads.pieces });
    const indexWork = this.#indexWorkDeps(background, deps);
    this.indexBuilder = new IndexBuilder({ ...indexWork, pieces: reads.pieces });
    this.indexMerger = new IndexMerger(indexWork);
  }

  #indexWorkDeps(background: BackgroundDeps, { isDiskLow }: EngineDeps): IndexWorkDeps {
    return {
      ...background,
      indexes: this.indexes,
      runAlone: (work) => this.flusher.runAlone(work),
      write: (batch) => this.flusher.write(batch, { sync: true }),
      isDiskLow: isDiskLow ?? (() => false),
    };
  }

  /** Opens the database and reads what slots it has. */
  async open(): Promise<void> {
    await this.#store.open();
    const counters = this.#store.getSync(countersKey());
    if (counters !== undefined) this.#nextGeneration = readU64(counters, 0);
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
    await this.incoming.recover();
  }

  /** Starts what runs in the background. */
  start(): void {
    this.flusher.start();
    this.garbage.start();
    this.keyspaces.start();
    this.expirer.start();
    this.indexBuilder.start();
    this.indexMerger.start();
  }

  /** Flushes all that can be flushed and closes the database. Idempotent. */
  async close(): Promise<void> {
    await this.abandon();
    try {
      await this.flusher.flushAll();
    } finally {
      this.#reads.stop();
      await this.#store.close();
    }
  }

  /** Ends the background work without a flush, as a crash would, but for the database, which stays open. */
  async abandon(): Promise<void> {
    const parts = [this.indexBuilder, this.indexMerger, this.expirer, this.keyspaces, this.garbage, this.flusher];
    await Promise.all(parts.map((part) => part.stop()));
  }

  /** Slots whose data the database has and that were not opened (or dropped) yet. */
  storedSlots(): readonly StoredSlot[] {
    return [...this.#stored.values()];
  }

  /** The state of an open slot. */
  slot(table: number, slot: number): SlotSpace | undefined {
    return this.#spaces.get(nameOf(table, slot));
  }

  /**
   * Opens a slot: with the data of that replica where the database has it, else empty. Data of another replica of
   * the slot is dropped. Nothing is written before the slot has data.
   */
  openSlot(identity: SlotIdentity, replica: number): SlotSpace {
    const name = nameOf(identity.table, identity.slot);
    assert(!this.#spaces.has(name), "a slot is opened once");
    const stored = this.#stored.get(name)?.record;
    this.#stored.delete(name);
    const isSame = stored?.replica === replica;
    const record = isSame ? stored : this.#newRecord(replica);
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

  /** Forgets an open slot and what is dirty of it. */
  closeSlot(table: number, slot: number): void {
    const name = nameOf(table, slot);
    const space = this.#spaces.get(name);
    if (space === undefined) return;
    space.isDropped = true;
    this.#closed.set(name, space);
    this.#spaces.delete(name);
    this.#byGeneration.delete(space.generation | 0);
    this.#cache.dirty.abandon(space);
    this.#cache.dirty.forget(space);
    this.indexes.forget(space);
  }

  /**
   * Drops a slot's data, open or only stored; resolves when that is durable. The collector deletes it later. Rejects with
   * StoreFull while the disk is full: to be called again, before the slot is opened again.
   */
  async dropSlot(table: number, slot: number): Promise<void> {
    this.closeSlot(table, slot);
    await this.flusher.runAlone(async () => {
      await this.incoming.discardKept({ table, slot });
      const batch = this.#store.newBatch();
      this.#markStored(batch, table, slot);
      batch.delete(slotKey(table, slot));
      batch.put(countersKey(), this.#encodeCounters());
      await this.flusher.write(batch, { sync: true });
    });
    this.#stored.delete(nameOf(table, slot));
    this.#closed.delete(nameOf(table, slot));
    this.garbage.noteDropped();
  }

  /**
   * The slot goes on with an incoming generation, as `record` says, durably and in one step. Nothing is executed on
   * the slot meanwhile; what it had is dropped. Rejects with StoreFull, before it calls `log`, while the disk is full.
   * @param log puts the switch into the log, which knows of it first.
   */
  async adopt(space: SlotSpace, record: SlotRecord, log: () => Promise<void>): Promise<void> {
    await this.flusher.runAlone(async () => {
      await log();
      const batch = this.#store.newBatch();
      this.#markStored(batch, space.table, space.slot);
      batch.delete(incomingGenerationKey(record.generation));
      batch.put(slotKey(space.table, space.slot), encodeSlotRecord(record));
      batch.put(countersKey(), this.#encodeCounters());
      await this.flusher.write(batch, { sync: true });
      this.garbage.noteObsolete(space, space.flushed);
      space.flushed = record;
      // A leader can be dropped during its switch.
      if (!space.isDropped) this.#restore(space);
    });
    this.garbage.noteDropped();
  }

  /**
   * Starts the transaction on a slot; see OverlayTransaction. `nowMs`: the entry's for a write, max(wall clock,
   * the slot's) for a read.
   */
  begin(space: SlotSpace, nowMs: number, seed: number): OverlayTransaction {
    this.#transaction.begin(space, nowMs, seed);
    return this.#transaction;
  }

  /** Starts a further transaction, on another slot than those that are open. It must end before the first one. */
  beginBeside(space: SlotSpace, nowMs: number, seed: number): OverlayTransaction {
    assert(this.#transaction.isOpen, "a further transaction begins beside the first");
    const tx = this.#sides.take();
    tx.begin(space, nowMs, seed);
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

  /** Begins to read a record into the cache on the thread pool. False if it is cached, absent for sure, or quick to read. */
  readAhead(space: SlotSpace, database: number, key: BufferRange): boolean {
    return this.#reads.readAhead(space, space.databases?.keyspaces[database] ?? database, key);
  }

  /** Reads a range of a live generation with whole records, as it was at the snapshot. The iterator must be closed. */
  iterateWhole(range: StoreRange, snapshot: StoreSnapshot): StoreIterator {
    return new WholeIterator(this.#store, range, { snapshot, onDamage: this.#onDamage });
  }

  /** Holds the value of a record that was read just now as it is. The snapshot must be closed. */
  openSnapshot(space: SlotSpace, record: RecordCopy): ValueSnapshot {
    return new ValueSnapshot(space, record, this.#snapshotDeps);
  }

  /** A place beside the slot in which a value is built over several turns. The draft must be closed. */
  openDraft(origin: SlotSpace): ValueDraft {
    const space = new SlotSpace(origin, { ...this.#newRecord(origin.replica), nextTreeId: FIRST_DRAFT_TREE }, false);
    this.#byGeneration.set(space.generation | 0, space);
    return new ValueDraft(space, origin, {
      cache: this.#cache,
      tx: this.#transaction,
      pace: new Pace(this.account, "command", origin.table),
      forget: () => this.#byGeneration.delete(space.generation | 0),
      fail: (error) => this.flusher.fail(error),
    });
  }

  /**
   * Takes a slot back to what the database has of it: the log refused what was executed since. The caller keeps
   * commands away from the slot until this resolves, and replays the log behind the applied index then.
   * Nothing changes where the database has, or may have, entries behind `limit`.
   */
  async revert(space: SlotSpace, limit = Number.POSITIVE_INFINITY): Promise<void> {
    const { generation } = space;
    await this.flusher.runOnceOpen(() => {
      if (this.flusher.storedIndex(space) <= limit) this.#restore(space);
    });
    if (generation !== space.generation) this.garbage.noteDropped();
  }

  /** Entries are cut from the slot's log: what was written ahead for them goes, unless the disk is too full for that. */
  async dropPagesAhead(space: SlotSpace): Promise<void> {
    const { flusher } = this;
    try {
      await flusher.runAlone(() => dropPagesAhead(space, this.#store, (batch) => flusher.write(batch, { sync: true })));
    } catch (error) {
      if (codeOf(error) !== "StoreFull") throw error;
    }
  }

  /** The slot's applied index has moved without a change of its data: it is flushed too, or the log would be kept for it. */
  noteApplied(space: SlotSpace): void {
    this.#cache.dirty.enqueue(space);
  }

  /** Checks the slot's size against what the database has: see size-check.ts. */
  verifySize(space: SlotSpace, signal: AbortSignal): Promise<void> {
    const runAlone = (work: () => Promise<void>) => this.flusher.runAlone(work);
    const pace = new Pace(this.account, "check", space.table);
    return verifySize(space, { store: this.#store, pace, dirty: this.#cache.dirty, runAlone }, signal);
  }

  /** What of the slot's log the database has durably: entries up to here are not needed for recovery. */
  durableIndex(space: SlotSpace): number {
    return space.flushed.applied.index;
  }

  /** Lowers the reads that are with the thread pool at once. Infinity restores the option. */
  limitReads(count: number): void {
    this.#reads.limit = count;
  }

  /** Records and pages that were read from the database since the start. */
  get diskReadCount(): number {
    return this.#reads.syncReadCount + this.#reads.asyncReadCount;
  }

  get stats(): EngineStats {
    return {
      cacheBytes: this.#cache.sizeBytes,
      cacheEntries: this.#cache.index.count,
      dirtyBytes: this.#cache.dirty.sizeBytes,
      openValues: this.#cache.readers.count + this.#byGeneration.size - this.#spaces.size,
      hits: this.#transaction.hitCount + this.#sides.hitCount,
      misses: this.#transaction.missCount + this.#sides.missCount,
      evictions: this.#cache.evictionCount,
      flushes: this.flusher.flushCount,
      flushedBytes: this.flusher.flushedBytes,
      isReadAsynchronous: this.#reads.mode.isAsynchronous,
      indexReads: this.#reads.pieces.readCount,
      indexPieceBytes: this.#reads.pieces.sizeBytes,
    };
  }

  /** Marks what the database has of a slot as dropped: its record's generation, and those with pages written ahead. */
  #markStored(batch: StoreBatch, table: number, slot: number): void {
    const stored = this.#store.getSync(slotKey(table, slot));
    if (stored !== undefined) batch.put(droppedGenerationKey(decodeSlotRecord(stored).generation), NOTHING);
    const space = this.slot(table, slot) ?? this.#closed.get(nameOf(table, slot));
    for (const generation of space?.markedGenerations ?? []) {
      batch.delete(incomingGenerationKey(generation));
      batch.put(droppedGenerationKey(generation), NOTHING);
    }
  }

  /** Makes the slot what `flushed` says, forgetting what is dirty (also what the expirer did just now). */
  #restore(space: SlotSpace): void {
    const { dirty } = this.#cache;
    this.#cache.dropListed(dirty.abandon(space));
    dirty.forget(space);
    this.#byGeneration.delete(space.generation | 0);
    space.restoreFlushed();
    this.indexes.load(space);
    this.#byGeneration.set(space.generation | 0, space);
  }

  #newRecord(replica: number): SlotRecord {
    return {
      replica,
      generation: this.#nextGeneration++,
      applied: { index: 0, term: 0, crc: 0 },
      nowMs: 0,
      keyCount: 0,
      expiringCount: 0,
      nextTreeId: 1,
      sizeBytes: 0,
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

/** Whether the generation surely has neither records nor pages. */
function isEmpty(record: SlotRecord): boolean {
  return record.keyCount === 0 && record.sizeBytes === 0 && record.nextTreeId === 1;
}

function nameOf(table: number, slot: number): string {
  return `${table}/${slot}`;
}
