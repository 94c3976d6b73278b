/**
 * Writes the dirty records of slots to the database. A slot's records and its slot record go into one atomic batch.
 * A flush never stalls the event loop. The dirty set is frozen, encoded in time slices, written on the storage engine's thread,
 * and marked clean in time slices.
 * The new pages of a large set are written before its batch (pages-ahead.ts).
 *
 * Invariants
 * - A batch is written only after everything that was executed before the freeze is durable in the log (`LogGate`).
 * - Every batch is written with `sync`, so flushed data is durable (docs/decisions/0010-every-flush-is-synced.md).
 *   Syncing only a later batch would not suffice, because LevelDB 1.20 closes a full log file without syncing it.
 *   A power cut could then lose a slot's older batch and keep a newer one.
 * - Only one flush job runs at a time. A slot is in at most one job.
 * - A full disk loses nothing. The unwritten entries become dirty again, and the database is reopened once there is room.
 *   Damage is reported to `onUnwritable`, and any other failure of the database to `fatal`.
 * - A batch that failed on a full disk is in doubt: LevelDB's own log may have it, so it may appear after the reopening.
 *   Each affected slot's `flushed` record is therefore read again after the reopening.
 * - A batch in doubt must not appear during a replay, which would apply some entries twice.
 *   So the database is not closed while a slot's applied index is below such a batch, and no slot is reverted while it is closed.
 */

import { type Clock, delay, every, nextTurn, type Timer } from "../../base/clock.ts";
import { codeOf, OperatingError } from "../../base/errors.ts";
import { SerialQueue } from "../../base/serial-queue.ts";
import type { Pace } from "../../base/time/pace.ts";
import type { WorkingMemory } from "../../resp/working-memory.ts";
import type { RecordCache } from "../cache/record-cache.ts";
import { slotKey } from "../format/key-codec.ts";
import { decodeSlotRecord } from "../format/slot-record.ts";
import type { RecordWriter } from "../long-records/record-writer.ts";
import type { ReadPath } from "../reads/read-path.ts";
import type { FrozenSet, SlotSpace } from "../slot-space.ts";
import { isStoreDamage, type Store, type StoreBatch, type WriteOptions } from "../store/store.ts";
import { noteIndexedExpiry } from "../transactions/expiry-notes.ts";
import { assembleBatch, type FlushPart } from "./flush-job.ts";
import { isLargePart, writePagesAhead } from "./pages-ahead.ts";
import { SaveTime } from "./save-time.ts";

/** The flusher's interface to the log. It keeps the database from getting ahead of the log. */
export interface LogGate {
  /**
   * Resolves once everything that was executed before the call is durable in the log, including the applied entries of `spaces`.
   * Rejects with the OperatingError `LogRefused` if an append has failed since those slots were frozen.
   * The flush is then postponed. Any other error is fatal to the node.
   */
  syncExecuted(spaces: readonly AppliedSpace[]): Promise<void>;
}

/** A slot, and the index of the last log entry that its flush includes. */
export interface AppliedSpace {
  readonly table: number;
  readonly slot: number;
  readonly index: number;
}

export interface FlusherOptions {
  /** The interval at which the flusher checks which slots are due. */
  readonly tickMs: number;
  /**
   * The ticks after which a dirty slot is flushed. They add up to a few seconds, because rewriting hot records is the largest
   * cost.
   */
  readonly ageTicks: number;
  /** A slot is flushed when it has more dirty bytes than this, so that no batch is much larger. */
  readonly slotDirtyBytes: number;
  /** Dirty bytes of the node at which writes have to wait. */
  readonly dirtyLimitBytes: number;
}

export interface FlusherDeps {
  readonly memory: WorkingMemory;
  readonly store: Store;
  readonly cache: RecordCache;
  readonly reads: ReadPath;
  readonly writer: RecordWriter;
  readonly clock: Clock;
  readonly pace: Pace;
  readonly log: LogGate;
  /** Encodes the node's counters; part of every batch. */
  readonly counters: () => Buffer;
  /** Returns the highest applied index that may be flushed now. Replication uses it to delay a slot's flush. */
  readonly ceilingOf: (space: SlotSpace) => number;
  /**
   * Returns the slot's commit index. No flush exceeds it, even under memory pressure: the database holds only committed entries
   * of a consistent table.
   */
  readonly commitIndexOf?: ((space: SlotSpace) => number) | undefined;
  /** Returns whether the disk has room, and may free space first. Called after StoreFull, before the database is reopened. */
  readonly makeDiskRoom: () => boolean;
  /** Called when a flush has stored marks of dropped generations, so that the collector searches for them. */
  readonly onDroppedMarked: () => void;
  /** Called when a batch with the slot's ordered index has failed, but may still have reached the database. */
  readonly onIndexRefused: (space: SlotSpace) => void;
  /** Called when damage makes the database refuse all writes. The dirty data stays in the cache and in the log. */
  readonly onUnwritable: (error: unknown) => void;
  /** Stops the node after a failure of the database. */
  readonly fatal: (error: unknown) => void;
}

/**
 * The bounds for the size of a batch that several slots share, which is otherwise 1/32 of the dirty limit.
 * Sharing saves syncs on a node with many busy slots.
 */
const JOB_BYTES = { least: 1024 * 1024, most: 4 * 1024 * 1024 };
/**
 * Shares of the dirty limit. Above PRESSURE, slots are flushed regardless of their age.
 * Above CEILING_PRESSURE, `ceilingOf` is ignored too.
 */
const PRESSURE = 0.5;
const CEILING_PRESSURE = 0.75;
/**
 * Flushing a record costs more CPU than a SET does. So a busy node lets slots wait longer, and more rewrites share a flush.
 * It stops waiting after a number of changes that a recovery replays in a few seconds.
 */
const BUSY = { fromDirtyBytes: 2 * 1024 * 1024, ageFactor: 5, maxChangedBytes: 128 * 1024 * 1024 };
/**
 * The number of dirty entries is limited too, because a recovery reads the old record of each entry, however small.
 * The limit is one entry per `bytesPerEntry` of the dirty limit. Small caches reach the byte limit first.
 */
const ENTRY_LIMIT = { bytesPerEntry: 512, least: 256 * 1024 };
/** The longest delay of a write, when the dirty limit is reached. */
const MAX_WRITE_DELAY_MS = 50;
/** The most batches that a replay waits for between two of its time slices. */
const RELIEF_BATCHES = 4;
/** How many copies of a batch the storage engine holds: one in its own write batch, and one in its memtable. */
const BATCH_COPIES = 2;
/** The ticks between two attempts to reopen the database after StoreFull. */
const REOPEN_TICKS = 8;
/**
 * How long an explicit flush waits for its entries to be committed, and how often it polls.
 * A leader without a majority steps down within this limit.
 */
const COMMIT_WAIT = { limitMs: 5000, pollMs: 2 };

export class Flusher {
  flushCount = 0;
  flushedBytes = 0;
  /** Whether the disk was full at the last attempt: writes are refused meanwhile. */
  isFull = false;
  /** Tracks the time up to which all writes are in the database. */
  readonly saveTime: SaveTime;
  readonly #options: FlusherOptions;
  readonly #deps: FlusherDeps;
  readonly #jobBytes: number;
  readonly #entryLimit: number;
  #dirtyLimitBytes: number;
  /** Dirty entries that are not frozen, as of the last tick or the end of the last job. */
  #entryCount = 0;
  #timer: Timer | undefined;
  #isRunning = false;
  #isStopped = false;
  #isScheduled = false;
  readonly #jobs = new SerialQueue();
  /** How many callers of `#exclusively` are waiting for the current work to end. */
  #waitingCount = 0;
  /** The promise of the latest flush job, which may still be running. */
  #flushing: Promise<unknown> = Promise.resolve();
  #held: SlotSpace[] = [];
  /** The parts of the flush job in progress. */
  #writing: readonly FlushPart[] = [];
  #reopenAtTick = 0;
  /** The slots whose batch has failed on a full disk since the database was opened, each with that batch's applied index. */
  readonly #doubtful = new Map<SlotSpace, number>();
  #isFailed = false;

  constructor(options: FlusherOptions, deps: FlusherDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#jobBytes = Math.min(JOB_BYTES.most, Math.max(JOB_BYTES.least, options.dirtyLimitBytes / 32));
    this.#entryLimit = Math.max(ENTRY_LIMIT.least, options.dirtyLimitBytes / ENTRY_LIMIT.bytesPerEntry);
    this.#dirtyLimitBytes = options.dirtyLimitBytes;
    deps.cache.dirty.slotLimitBytes = options.slotDirtyBytes;
    deps.cache.dirty.limitBytes = PRESSURE * options.dirtyLimitBytes;
    deps.cache.dirty.onLimit = () => this.#schedule();
    deps.cache.dirty.tickMs = deps.clock.wallMs();
    this.saveTime = new SaveTime(deps.cache.dirty.tickMs);
  }

  start(): void {
    this.#timer = every(this.#deps.clock, this.#options.tickMs, () => {
      this.#beginRound();
      this.#deps.cache.trim();
      this.#run();
    });
  }

  #beginRound(): void {
    const { dirty } = this.#deps.cache;
    dirty.tick++;
    this.#entryCount = dirty.countQueuedEntries();
    dirty.tickMs = this.#deps.clock.wallMs();
    // Do not advance the save time while a failed batch may or may not be stored. The state of its slots is unknown until then.
    if (this.isFull || this.#doubtful.size > 0) return;
    const frozen = [...this.#held.map((space) => space.frozen), ...this.#writing.map((part) => part.frozen)];
    this.saveTime.update(dirty.tickMs, { count: this.flushCount, dirty, frozen });
  }

  /** Stops after the current job. Dirty data is not flushed. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#timer?.cancel();
    await this.#jobs.settled();
  }

  /**
   * Runs `work` once no flush job is running and the database is open.
   * After a full disk, the database can stay closed for a while.
   */
  async runOnceOpen(work: () => void): Promise<void> {
    const { reads } = this.#deps;
    for (let isDone = false; !isDone; ) {
      await reads.pauseEnd;
      await this.#exclusively(async () => {
        if (reads.pauseEnd !== undefined) return;
        isDone = true;
        work();
      });
    }
  }

  /**
   * Runs `work`, which writes to the database, while no flush job is running. Later jobs wait until `work` has finished.
   * If the disk is full, it rejects with StoreFull instead of waiting for room.
   */
  async runAlone(work: () => Promise<void>): Promise<void> {
    await this.#exclusively(async () => {
      if (this.isFull) throw new OperatingError("StoreFull", "the disk is full: the database accepts no writes");
      await work();
    });
  }

  /**
   * Writes a batch that is not part of a flush. If that fails with StoreFull, the database is reopened later, as after a failed
   * flush.
   */
  async write(batch: StoreBatch, options: WriteOptions): Promise<void> {
    try {
      this.#deps.writer.beforeWrite();
      await this.#deps.store.write(batch, options);
    } catch (error) {
      if (codeOf(error) === "StoreFull") this.#noteFull();
      throw error;
    }
  }

  /** Reopens the database between two flush jobs, so that new options take effect. This ends its iterators and pins. */
  async reopenStore(): Promise<void> {
    await this.#exclusively(async () => {
      if (this.isFull || this.#isFailed || this.#isStopped) return;
      if (!(await this.#closeAndOpen())) this.#noteFull();
    }).catch((error: unknown) => this.fail(error));
  }

  /** Sets the dirty limit to a share of `dirtyLimitBytes`. The share is below 1 while the cache is shrunk. */
  scaleDirtyLimit(share: number): void {
    const { dirty } = this.#deps.cache;
    this.#dirtyLimitBytes = share * this.#options.dirtyLimitBytes;
    dirty.limitBytes = Math.floor(PRESSURE * this.#dirtyLimitBytes);
    if (share < 1 && dirty.sizeBytes > dirty.limitBytes) this.#schedule();
  }

  /** How long a write should wait before it is executed, in ms: 0 up to half of the dirty limit, then growing. */
  writeDelayMs(): number {
    const load = this.#load();
    if (load <= PRESSURE) return 0;
    return MAX_WRITE_DELAY_MS * Math.min(1, (load - PRESSURE) / (1 - PRESSURE)) ** 2;
  }

  /**
   * Returns a promise that throttles a log replay, which can read faster than the database writes.
   * Returns undefined up to half of the dirty limit.
   * Above half, the promise waits for the current batch. At the limit, it waits for up to RELIEF_BATCHES batches.
   * The wait is bounded, because clients may keep the node at its limit.
   * A stalled follower would prevent log removal, and a new leader would keep clients waiting.
   * There is no wait if a full disk or a ceiling blocks all batches, because the flusher may itself be waiting for the replay.
   */
  relief(): Promise<void> | undefined {
    return this.writeDelayMs() === 0 ? undefined : this.#awaitBatches();
  }

  /** Flushes the slot as it is now, once that is committed. Rejects with StoreFull or NotCommitted. */
  async flush(space: SlotSpace): Promise<void> {
    await this.#flushAllOf([space]);
  }

  /** Flushes every slot as it is now. Rejects with StoreFull where the disk is full. */
  async flushAll(): Promise<void> {
    const nowMs = this.#deps.clock.wallMs();
    // Include the slots of the running job, because its batch may fail.
    const writing = this.#writing.map(({ space }) => space);
    await this.#flushAllOf([...this.#held, ...writing, ...this.#deps.cache.dirty.queue]);
    this.saveTime.note(nowMs);
  }

  /** Stops the node. Nothing more is flushed, because the cache may hold a half-applied change. */
  fail(error: unknown): void {
    this.#isFailed = true;
    this.#deps.fatal(error);
  }

  /**
   * Returns the slot's highest applied index that may be in the database.
   * This includes a failed batch that may appear after a reopening.
   */
  storedIndex(space: SlotSpace): number {
    return Math.max(space.flushed.applied.index, this.#doubtful.get(space) ?? 0);
  }

  /** Returns the dirty bytes or the dirty entries as a share of their limit, whichever is higher. */
  #load(): number {
    const { sizeBytes } = this.#deps.cache.dirty;
    return Math.max(sizeBytes / this.#dirtyLimitBytes, this.#entryCount / this.#entryLimit);
  }

  async #awaitBatches(): Promise<void> {
    for (let count = 0; count < RELIEF_BATCHES; count++) {
      // Wait one turn, so that a flush that is due has started.
      await nextTurn();
      await this.#flushing;
      if (this.#load() < 1 || !(this.#isScheduled || this.#isRunning)) return;
    }
  }

  async #flushAllOf(spaces: readonly SlotSpace[]): Promise<void> {
    const held: SlotSpace[] = [];
    await this.#flushCommitted([...new Set(spaces)], held);
    // Slots that were already frozen need a second flush, for their changes since that freeze.
    // Any newer frozen set covers everything that was dirty at the call.
    await this.#flushCommitted(held, []);
  }

  /**
   * Repeats `#flushEach` until the slots' entries are committed and flushed.
   * If the flusher stops, uncommitted entries remain only in the log.
   */
  async #flushCommitted(spaces: readonly SlotSpace[], held: SlotSpace[]): Promise<void> {
    let left = await this.#flushEach(spaces, held);
    for (let ms = 0; left.length > 0 && !this.#isStopped; ms += COMMIT_WAIT.pollMs) {
      if (ms >= COMMIT_WAIT.limitMs) {
        throw new OperatingError("NotCommitted", "a majority of a consistent table's replicas lacks its last writes");
      }
      await delay(this.#deps.clock, COMMIT_WAIT.pollMs);
      left = await this.#flushEach(
        left.flatMap(({ space, frozen }) => (space.frozen === frozen ? [space] : [])),
        [],
      );
    }
  }

  /**
   * Flushes each slot's existing frozen set, or its dirty state if it has no such set.
   * Adds the slots that were already frozen to `held`. Returns the parts that were skipped as uncommitted.
   */
  async #flushEach(spaces: readonly SlotSpace[], held: SlotSpace[]): Promise<readonly FlushPart[]> {
    const uncommitted: FlushPart[] = [];
    const { dirty } = this.#deps.cache;
    for (let at = 0; at < spaces.length; ) {
      await this.#exclusively(async () => {
        if (this.#isFailed || (this.isFull && !(await this.#reopen()))) return;
        const job: FlushPart[] = [];
        for (let bytes = 0; at < spaces.length && bytes < this.#jobBytes; at++) {
          const space = spaces[at] as SlotSpace;
          if (space.frozen !== undefined) held.push(space);
          const frozen = this.#take(space);
          if (frozen === undefined) continue;
          if (!this.#isCommitted(space, frozen)) {
            uncommitted.push({ space, frozen });
            this.#held.push(space);
            continue;
          }
          job.push({ space, frozen });
          bytes += frozen.list.sizeBytes;
        }
        dirty.queue = dirty.queue.filter(({ isQueued }) => isQueued);
        await this.#flushJob(job);
      });
      if (this.isFull)
        throw new OperatingError("StoreFull", "the disk is full: the cached changes could not be written");
      if (this.#isFailed) throw new OperatingError("StoreFailed", "the cached changes could not be written");
    }
    return uncommitted;
  }

  #isCommitted(space: SlotSpace, frozen: FrozenSet): boolean {
    return frozen.record.applied.index <= (this.#deps.commitIndexOf?.(space) ?? Number.POSITIVE_INFINITY);
  }

  /** Returns the slot's existing frozen set, or freezes the slot. Returns undefined if the slot has nothing to flush. */
  #take(space: SlotSpace): FrozenSet | undefined {
    if (space.isDropped) return undefined;
    if (space.frozen !== undefined) {
      this.#held = this.#held.filter((other) => other !== space);
      return space.frozen;
    }
    return space.isQueued ? this.#deps.cache.dirty.freeze(space, this.#deps.writer) : undefined;
  }

  async #exclusively(work: () => Promise<void>): Promise<void> {
    this.#waitingCount++;
    await this.#jobs.run(() => {
      this.#waitingCount--;
      return work();
    });
  }

  #schedule(): void {
    if (this.#isScheduled || this.#isRunning || this.#isStopped) return;
    this.#isScheduled = true;
    setImmediate(() => {
      this.#isScheduled = false;
      this.#run();
    });
  }

  #run(): void {
    if (this.#isRunning || this.#isStopped || this.#isFailed) return;
    this.#isRunning = true;
    let isCutShort = false;
    void this.#exclusively(async () => {
      if (this.isFull && (this.#deps.cache.dirty.tick < this.#reopenAtTick || !(await this.#reopen()))) return;
      while (!this.isFull && !this.#isStopped && !this.#isFailed) {
        const job = this.#nextJob();
        if (job.length === 0 || !(await this.#flushJob(job))) return;
        // Yield to waiting callers. Under load there is always another job, so they would otherwise starve.
        if (this.#waitingCount > 0) break;
      }
      isCutShort = !this.isFull;
    })
      .catch((error) => this.fail(error))
      .finally(() => {
        this.#isRunning = false;
        if (isCutShort) this.#schedule();
      });
  }

  /** Freezes the slots that are due, and returns a job of up to about `#jobBytes`. */
  #nextJob(): readonly FlushPart[] {
    const { dirty } = this.#deps.cache;
    const job: FlushPart[] = [];
    let bytes = 0;
    const stillHeld: SlotSpace[] = [];
    const offer = (space: SlotSpace, frozen: FrozenSet) => {
      if (bytes < this.#jobBytes && this.#mayWrite(space, frozen)) {
        job.push({ space, frozen });
        bytes += frozen.list.sizeBytes;
      } else {
        stillHeld.push(space);
      }
    };
    for (const space of this.#held) if (space.frozen !== undefined) offer(space, space.frozen);
    const waiting: SlotSpace[] = [];
    for (const space of dirty.queue) {
      if (space.isDropped) continue;
      if (bytes >= this.#jobBytes || !this.#isDue(space)) {
        waiting.push(space);
        continue;
      }
      offer(space, dirty.freeze(space, this.#deps.writer));
    }
    dirty.queue = waiting;
    this.#held = stillHeld;
    return job;
  }

  #isDue(space: SlotSpace): boolean {
    // A slot with arriving pages is not due, because a freeze would move all of those pages in one turn.
    if (space.frozen !== undefined || space.arriving !== undefined) return false;
    const { dirty } = this.#deps.cache;
    if (space.dirtyBytes > this.#options.slotDirtyBytes) return true;
    if (this.#load() > PRESSURE) return true;
    if (space.holdUntilTick > dirty.tick) return false;
    const mayWait =
      dirty.sizeBytes > BUSY.fromDirtyBytes && dirty.changedBytes - space.queuedAtBytes < BUSY.maxChangedBytes;
    return dirty.tick - space.queuedSinceTick >= (mayWait ? BUSY.ageFactor : 1) * this.#options.ageTicks;
  }

  #mayWrite(space: SlotSpace, frozen: FrozenSet): boolean {
    if (!this.#isCommitted(space, frozen)) return false;
    if (frozen.record.applied.index <= this.#deps.ceilingOf(space)) return true;
    if (space.dirtyBytes + frozen.early.sizeBytes > this.#options.slotDirtyBytes) return true;
    return this.#load() > CEILING_PRESSURE;
  }

  /**
   * Writes one job. Returns false if it was refused. The round must then end, because the rollback of the refused writes is
   * queued behind it.
   */
  #flushJob(job: readonly FlushPart[]): Promise<boolean> {
    const flushing = this.#writeJob(job);
    this.#flushing = flushing.catch(() => false);
    return flushing;
  }

  async #writeJob(job: readonly FlushPart[]): Promise<boolean> {
    if (job.length === 0) return true;
    this.#writing = job;
    const { store, cache, log } = this.#deps;
    let written: readonly FlushPart[] = job;
    try {
      for (const part of job.filter(isLargePart)) {
        await log.syncExecuted([toApplied(part)]);
        const sizeBytes = await writePagesAhead(part, this.#deps);
        this.flushedBytes += sizeBytes;
      }
      const assembled = await assembleBatch(job, this.#deps);
      written = assembled.parts;
      if (written.length === 0) return true;
      await log.syncExecuted(written.map(toApplied));
      this.#makeRoomFor(assembled.batch);
      this.#deps.writer.beforeWrite();
      await store.write(assembled.batch, { sync: true });
      this.flushCount++;
      this.flushedBytes += assembled.batch.sizeBytes;
    } catch (error) {
      for (const { space, frozen } of written) if (space.frozen === frozen) cache.dirty.thaw(space, frozen);
      this.#refused(error, written);
      this.#writing = [];
      return false;
    }
    for (const part of written) await this.#settle(part);
    this.#writing = [];
    this.#entryCount = cache.dirty.countQueuedEntries();
    cache.trim();
    return true;
  }

  /**
   * Frees memory for an oversized batch, which the database copies on its own threads.
   * The memory budget covers only normal batches, and one large command can exceed them.
   */
  #makeRoomFor({ sizeBytes }: StoreBatch): void {
    if (sizeBytes > this.#options.slotDirtyBytes + 2 * this.#jobBytes)
      this.#deps.memory.makeRoom(BATCH_COPIES * sizeBytes);
  }

  /** Updates a slot after its frozen set was written. The entries that have not changed since the freeze become clean. */
  async #settle({ space, frozen }: FlushPart): Promise<void> {
    const { cache, pace, onDroppedMarked } = this.#deps;
    space.flushed = frozen.record;
    space.settleCount++;
    frozen.index?.index.settle(frozen.index.runs);
    space.isIndexInDoubt = false;
    if (frozen.droppedGenerations.length > 0) onDroppedMarked();
    if (frozen.droppedTrees.size > 0) space.mayHaveDroppedTrees = true;
    if (!frozen.isAbandoned) noteIndexedExpiry(space, frozen.nextExpiryMs);
    pace.chargeTo(space.table);
    if (pace.isOver()) await pace.nextSlice();
    for (let position = 0; position < frozen.list.count && !frozen.isAbandoned; position++) {
      cache.settle(space, frozen, position);
      if (pace.isDue(position)) await pace.nextSlice();
    }
    cache.dirty.endFrozen(space, frozen);
  }

  #refused(error: unknown, parts: readonly FlushPart[]): void {
    if (codeOf(error) === "StoreFull") {
      this.#noteFull();
      for (const { space, frozen } of parts) {
        const { index } = frozen.record.applied;
        space.isInDoubt = true;
        this.#doubtful.set(space, Math.max(index, this.#doubtful.get(space) ?? 0));
        if (frozen.index?.index.mayBeStored) this.#deps.onIndexRefused(space);
      }
    } else if (isStoreDamage(error)) {
      this.#isFailed = true;
      this.#deps.onUnwritable(error);
    } else if (codeOf(error) !== "LogRefused") {
      this.fail(error);
    }
  }

  #noteFull(): void {
    this.isFull = true;
    this.#reopenAtTick = this.#deps.cache.dirty.tick + 1;
  }

  /**
   * Tries to reopen the database, and returns whether it succeeded. After a full disk, the database refuses all writes until it
   * is reopened.
   */
  async #reopen(): Promise<boolean> {
    const { makeDiskRoom, cache } = this.#deps;
    if (!makeDiskRoom() || this.#isReplaying()) return false;
    this.#reopenAtTick = cache.dirty.tick + REOPEN_TICKS;
    return await this.#closeAndOpen();
  }

  /** Returns false if the disk is too full to reopen the database. Reads then stay paused. */
  async #closeAndOpen(): Promise<boolean> {
    const { store, reads } = this.#deps;
    reads.pause();
    try {
      await store.close();
      await store.open();
    } catch (error) {
      if (codeOf(error) === "StoreFull") return false;
      throw error;
    }
    this.#readDoubtful();
    this.isFull = false;
    reads.resume();
    return true;
  }

  /** Whether a slot was reverted to its flushed state, and has not yet replayed all entries of its failed batch. */
  #isReplaying(): boolean {
    return [...this.#doubtful].some(([space, index]) => !space.isDropped && space.appliedIndex < index);
  }

  #readDoubtful(): void {
    for (const space of this.#doubtful.keys()) {
      space.isInDoubt = false;
      const value = space.isDropped ? undefined : this.#deps.store.getSync(slotKey(space.table, space.slot));
      if (value === undefined) continue;
      space.flushed = decodeSlotRecord(value);
      space.settleCount++;
      // The stored generation can be obsolete: replaying a FLUSHDB gives the slot another generation than its first execution
      // did.
      const { generation } = space.flushed;
      if (generation !== space.generation && !space.droppedGenerations.includes(generation)) {
        space.droppedGenerations.push(generation);
      }
    }
    this.#doubtful.clear();
  }
}

function toApplied({ space: { table, slot }, frozen }: FlushPart): AppliedSpace {
  return { table, slot, index: frozen.record.applied.index };
}
