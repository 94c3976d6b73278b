/**
 * Writes the dirty records of slots to the database. A slot's records and its slot record go into one atomic batch.
 * A flush has four steps, none of which stalls the event loop:
 * 1. Freeze the slot's dirty entries. Later changes belong to the next flush.
 * 2. Encode the entries into a batch, in time slices. Many new pages go into separate, earlier batches (pages-ahead.ts).
 * 3. Write the batch on the storage engine's thread.
 * 4. Mark the entries clean, in time slices.
 *
 * Invariants
 * - A batch is written only after everything that was executed before the freeze is durable in the log (`LogGate`).
 * - Entries become clean only once their batch is durable (docs/decisions/0010-durable-storage.md#flushes).
 *   A small job syncs each batch. A large one bypasses the database's log, and flushes the memtable (bulk-job.ts).
 * - Only one flush job runs at a time. A slot is in at most one job.
 * - A full disk loses nothing. The unwritten entries become dirty again, and the database is reopened once there is room.
 *   Damage is reported to `onUnwritable`, and any other failure of the database to `fatal`.
 * - A batch that failed on a full disk may still appear after the reopening (doubtful-batches.ts).
 */

import { type Clock, delay, every, nextTurn, type Timer } from "../../base/clock.ts";
import { codeOf, OperatingError } from "../../base/errors.ts";
import { SerialQueue } from "../../base/serial-queue.ts";
import type { Pace } from "../../base/time/pace.ts";
import type { WorkingMemory } from "../../resp/working-memory.ts";
import type { RecordCache } from "../cache/record-cache.ts";
import type { ReadPath } from "../reads/read-path.ts";
import type { FrozenSet, SlotSpace } from "../slot-space.ts";
import { isStoreDamage, type StoreBatch, type WriteOptions } from "../store/store.ts";
import { noteIndexedExpiry } from "../transactions/expiry-notes.ts";
import { bulkLimitBytes, isBulkJob, measureInMemtable, writeBulkJob } from "./bulk-job.ts";
import { DoubtfulBatches, type DoubtfulBatchesDeps } from "./doubtful-batches.ts";
import { assembleBatch, type FlushPart, splitJob, type WrittenJob } from "./flush-job.ts";
import { type FlusherOptions, FlushPolicy } from "./flush-policy.ts";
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

export interface FlusherDeps extends DoubtfulBatchesDeps {
  readonly memory: WorkingMemory;
  readonly cache: RecordCache;
  readonly reads: ReadPath;
  readonly clock: Clock;
  readonly pace: Pace;
  readonly log: LogGate;
  /** Encodes the node's counters, which hold the next generation number. Every flush stores them in its batch. */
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
  /** Whether the disk is nearly full. No bulk job starts then, because its failure would close the database for reads too. */
  readonly isDiskLow?: (() => boolean) | undefined;
  /** Called after a flush has marked generations for deletion in the database. It notifies the garbage collector. */
  readonly onDroppedMarked: () => void;
  /** Called when damage makes the database refuse all writes. The dirty data stays in the cache and in the log. */
  readonly onUnwritable: (error: unknown) => void;
  /** Stops the node after a failure of the database. */
  readonly fatal: (error: unknown) => void;
}

/**
 * The flusher adds slots to a batch until the batch reaches 1/32 of the dirty limit. That size is clamped to these bounds.
 * Sharing a batch saves syncs on a node with many busy slots.
 */
const BATCH_BYTES = { least: 1024 * 1024, most: 4 * 1024 * 1024 };
/** The most batches that a replay waits for between two of its time slices. */
const RELIEF_BATCHES = 4;
/** How many copies of a batch the storage engine holds: one in its own write batch, and one in its memtable. */
const BATCH_COPIES = 2;
/** The ticks without bulk jobs after each `runStep`. */
const STEP_PAUSE_TICKS = 2;
/** The ticks between two attempts to reopen the database after StoreFull. */
const REOPEN_TICKS = 8;
/**
 * How long an explicit flush waits for its entries to be committed, and how often it polls.
 * A leader without a majority steps down within this limit.
 */
const COMMIT_WAIT = { limitMs: 5000, pollMs: 2 };

/** `full`: the disk was full, even if the database has been reopened since. `refused`: any other failure of the log or the database. */
type JobOutcome = "written" | "full" | "refused";

export class Flusher {
  flushCount = 0;
  flushedBytes = 0;
  /** Whether the last write to the database hit a full disk. Writes are refused until the database is reopened. */
  isFull = false;
  /** Tracks the time up to which all writes are in the database. */
  readonly saveTime: SaveTime;
  readonly #options: FlusherOptions;
  readonly #deps: FlusherDeps;
  readonly #batchBytes: number;
  readonly #policy: FlushPolicy;
  #timer: Timer | undefined;
  #isRunning = false;
  #isStopped = false;
  #isScheduled = false;
  readonly #jobs = new SerialQueue();
  /** How many callers of `#exclusively` are waiting for the current work to end. */
  #waitingCount = 0;
  /** Resolves when the running batch ends. A bulk job counts as one batch for each `#batchBytes` that it writes. */
  #batchEnd: PromiseWithResolvers<void> | undefined;
  #held: SlotSpace[] = [];
  /** The parts of the flush job in progress. */
  #writing: readonly FlushPart[] = [];
  #isWritingBulk = false;
  #bulkFromTick = 0;
  #reopenAtTick = 0;
  readonly #doubtful: DoubtfulBatches;
  #isFailed = false;

  constructor(options: FlusherOptions, deps: FlusherDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#batchBytes = Math.min(BATCH_BYTES.most, Math.max(BATCH_BYTES.least, options.dirtyLimitBytes / 32));
    this.#policy = new FlushPolicy(options, deps.cache.dirty);
    this.#doubtful = new DoubtfulBatches(deps);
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
    this.#policy.countEntries();
    dirty.tickMs = this.#deps.clock.wallMs();
    // Do not advance LASTSAVE after a full disk.
    // Until the database is reopened, it is unknown whether the failed batch was stored.
    if (this.isFull || !this.#doubtful.isEmpty) return;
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
  async runOnceOpen(work: () => Promise<void>): Promise<void> {
    const { reads } = this.#deps;
    for (let isDone = false; !isDone;) {
      await reads.pauseEnd;
      await this.#exclusively(async () => {
        if (reads.pauseEnd !== undefined) return;
        isDone = true;
        await work();
      });
    }
  }

  /**
   * Runs `work`, which writes to the database, while no flush job is running. Later jobs wait until `work` has finished.
   * If the disk is full, it rejects with StoreFull instead of waiting for room.
   * If `work` fills the disk, the database is reopened later, as after a failed flush.
   */
  async runAlone(work: () => Promise<void>): Promise<void> {
    await this.#exclusively(async () => {
      if (this.isFull) throw new OperatingError("StoreFull", "the disk is full: the database accepts no writes");
      await work().catch(this.#noteFailedWrite);
    });
  }

  /** Like `runAlone`, for work that takes one small step between two jobs. It would starve between bulk jobs, so it prevents them. */
  runStep(work: () => Promise<void>): Promise<void> {
    return this.runAlone(work).finally(() => {
      this.#bulkFromTick = this.#deps.cache.dirty.tick + STEP_PAUSE_TICKS;
    });
  }

  /**
   * Writes a batch that is not part of a flush.
   * If that fails with StoreFull, the database is reopened later, as after a failed flush.
   */
  async write(batch: StoreBatch, options: WriteOptions): Promise<void> {
    await this.#deps.store.write(batch, options).catch(this.#noteFailedWrite);
  }

  readonly #noteFailedWrite = (error: unknown): never => {
    if (codeOf(error) === "StoreFull") this.#noteFull();
    throw error;
  };

  /**
   * Closes and reopens the database between two flush jobs, so that new options take effect.
   * All open iterators and StorePins become invalid.
   */
  async reopenStore(): Promise<void> {
    await this.#exclusively(async () => {
      if (this.isFull || this.#isFailed || this.#isStopped) return;
      if (!(await this.#closeAndOpen())) this.#noteFull();
    }).catch((error: unknown) => this.fail(error));
  }

  /** Sets the dirty limit to a share of `dirtyLimitBytes`. The share is below 1 while the cache is shrunk. */
  scaleDirtyLimit(share: number): void {
    const { dirty } = this.#deps.cache;
    this.#policy.scaleLimit(share);
    if (share < 1 && dirty.sizeBytes > dirty.limitBytes) this.#schedule();
  }

  /** Returns how long a write should be delayed, so that the flusher can catch up. */
  writeDelayMs(): number {
    return this.#policy.writeDelayMs(this.#isWritingBulk, this.#isScheduled || this.#writing.length > 0);
  }

  /**
   * Throttles a log replay, which can apply entries faster than they are flushed. The result depends on the node's dirty data:
   * - Up to half of the dirty limit, it is undefined, and the replay need not wait.
   * - Above half, it is a promise that waits for the current batch.
   * - At the limit, the promise waits for up to RELIEF_BATCHES batches.
   *
   * The wait must be bounded, because client writes may keep the node at its limit.
   * An endless wait on a follower would prevent the removal of old log entries. On a new leader, it would block clients.
   * The promise does not wait while a full disk or `ceilingOf` blocks all batches,
   * because the flusher may be waiting for the replay.
   */
  relief(): Promise<void> | undefined {
    return this.writeDelayMs() === 0 ? undefined : this.#awaitBatches();
  }

  /** Whether the dirty data is at its limit and no batch is reducing it, as on a full disk. `relief` does not wait then. */
  get isStuck(): boolean {
    return this.#policy.load >= 1 && (this.isFull || !(this.#isScheduled || this.#isRunning));
  }

  /**
   * Flushes all current changes of the slot. In a consistent or synchronous table, it first waits until they are committed.
   * Rejects with StoreFull if the disk is full, or with NotCommitted if that wait times out.
   */
  async flush(space: SlotSpace): Promise<void> {
    await this.#flushAllOf([space]);
  }

  /** Flushes the current changes of all slots. Rejects with StoreFull if the disk is full. */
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
    return Math.max(space.flushed.applied.index, this.#doubtful.indexOf(space));
  }

  async #awaitBatches(): Promise<void> {
    for (let count = 0; count < RELIEF_BATCHES; count++) {
      // Wait one turn, so that a flush that is due has started.
      await nextTurn();
      await this.#batchEnd?.promise;
      if (this.#policy.load < 1 || !(this.#isScheduled || this.#isRunning)) return;
    }
  }

  async #flushAllOf(spaces: readonly SlotSpace[]): Promise<void> {
    const held: SlotSpace[] = [];
    await this.#flushCommitted([...new Set(spaces)], held);
    // `held` now lists the slots that were already frozen for an earlier flush.
    // Flush them again, for their changes since that freeze.
    // Two flushes are enough, because the second freeze happens after this call began.
    await this.#flushCommitted(held, []);
  }

  /**
   * Flushes the slots. A slot with uncommitted log entries is retried until they are committed, for up to `COMMIT_WAIT.limitMs`.
   * If the flusher is stopped, the retries end, and those entries remain only in the log.
   */
  async #flushCommitted(spaces: readonly SlotSpace[], held: SlotSpace[]): Promise<void> {
    let left = await this.#flushEach(spaces, held);
    for (let ms = 0; left.length > 0 && !this.#isStopped; ms += COMMIT_WAIT.pollMs) {
      if (ms >= COMMIT_WAIT.limitMs) {
        throw new OperatingError("NotCommitted", "the slot's other replicas have not confirmed its last writes");
      }
      await delay(this.#deps.clock, COMMIT_WAIT.pollMs);
      left = await this.#flushEach(
        left.flatMap(({ space, frozen }) => (space.frozen === frozen ? [space] : [])),
        [],
      );
    }
  }

  /**
   * Makes one attempt to flush each slot. Returns the slots that were skipped because their log entries are not committed yet.
   * If a slot was already frozen, only its frozen changes are flushed, and the slot is added to `held`.
   */
  async #flushEach(spaces: readonly SlotSpace[], held: SlotSpace[]): Promise<readonly FlushPart[]> {
    const uncommitted: FlushPart[] = [];
    const { dirty } = this.#deps.cache;
    for (let at = 0; at < spaces.length;) {
      let outcome: JobOutcome | undefined;
      await this.#exclusively(async () => {
        if (this.#isFailed || (this.isFull && !(await this.#reopen()))) return;
        const job: FlushPart[] = [];
        for (let roomBytes = this.#jobLimitBytes(); at < spaces.length && roomBytes > 0; at++) {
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
          roomBytes -= measureInMemtable(frozen);
        }
        dirty.queue = dirty.queue.filter(({ isQueued }) => isQueued);
        outcome = await this.#flushJob(job);
      });
      if (this.isFull || outcome === "full")
        throw new OperatingError("StoreFull", "the disk is full: the cached changes could not be written");
      if (this.#isFailed) throw new OperatingError("StoreFailed", "the cached changes could not be written");
    }
    return uncommitted;
  }

  #isCommitted(space: SlotSpace, frozen: FrozenSet): boolean {
    return frozen.record.applied.index <= (this.#deps.commitIndexOf?.(space) ?? Number.POSITIVE_INFINITY);
  }

  /**
   * Returns the changes that the slot's next flush must write, or undefined if there are none.
   * If the slot has no frozen set waiting for a flush, this freezes its current dirty entries.
   */
  #take(space: SlotSpace): FrozenSet | undefined {
    if (space.isDropped) return undefined;
    if (space.frozen !== undefined) {
      this.#held = this.#held.filter((other) => other !== space);
      return space.frozen;
    }
    return space.isQueued ? this.#deps.cache.dirty.freeze(space) : undefined;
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
        if (job.length === 0 || (await this.#flushJob(job)) !== "written") return;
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

  get #mayWriteBulk(): boolean {
    const { store, cache, isDiskLow } = this.#deps;
    return Number.isFinite(store.memtableBytes) && cache.dirty.tick >= this.#bulkFromTick && !isDiskLow?.();
  }

  #jobLimitBytes(): number {
    return this.#mayWriteBulk ? bulkLimitBytes(this.#deps.store.memtableBytes) : this.#batchBytes;
  }

  /** Freezes the slots that are due, and returns a job of up to about `#jobLimitBytes`. */
  #nextJob(): readonly FlushPart[] {
    const { dirty } = this.#deps.cache;
    const job: FlushPart[] = [];
    let roomBytes = this.#jobLimitBytes();
    const stillHeld: SlotSpace[] = [];
    const offer = (space: SlotSpace, frozen: FrozenSet) => {
      if (roomBytes > 0 && this.#mayWrite(space, frozen)) {
        job.push({ space, frozen });
        roomBytes -= measureInMemtable(frozen);
      } else {
        stillHeld.push(space);
      }
    };
    for (const space of this.#held) if (space.frozen !== undefined) offer(space, space.frozen);
    const waiting: SlotSpace[] = [];
    for (const space of dirty.queue) {
      if (space.isDropped) continue;
      if (roomBytes <= 0 || !this.#policy.isDue(space)) {
        waiting.push(space);
        continue;
      }
      offer(space, dirty.freeze(space));
    }
    dirty.queue = waiting;
    this.#held = stillHeld;
    return job;
  }

  #mayWrite(space: SlotSpace, frozen: FrozenSet): boolean {
    if (!this.#isCommitted(space, frozen)) return false;
    return frozen.record.applied.index <= this.#deps.ceilingOf(space) || this.#policy.isUrgent(space, frozen);
  }

  /**
   * Flushes the slots of one job. Unless they were written, the caller must start no further job,
   * because the rollback of the refused writes waits in the same queue (`#jobs`).
   */
  async #flushJob(job: readonly FlushPart[]): Promise<JobOutcome> {
    this.#writing = job;
    this.#isWritingBulk = this.#mayWriteBulk && isBulkJob(job, this.#deps.store.memtableBytes);
    let outcome: JobOutcome = "written";
    for (const parts of this.#isWritingBulk ? [job] : splitJob(job, this.#batchBytes)) {
      if (outcome === "written") {
        this.#beginBatch();
        outcome = await this.#flushParts(parts).finally(() => this.#batchEnd?.resolve());
      } else this.#thaw(parts);
    }
    this.#writing = [];
    this.#isWritingBulk = false;
    return outcome;
  }

  /** Writes the parts as one batch, or as a bulk job, and settles them. */
  async #flushParts(parts: readonly FlushPart[]): Promise<JobOutcome> {
    const { cache, log } = this.#deps;
    let written: WrittenJob;
    try {
      for (const part of parts.filter(isLargePart)) {
        await log.syncExecuted([toApplied(part)]);
        const sizeBytes = await writePagesAhead(part, this.#deps);
        this.flushedBytes += sizeBytes;
      }
      written = await (this.#isWritingBulk ? this.#writeBulk(parts) : this.#writeBatch(parts));
    } catch (error) {
      const refused = parts.filter(({ space, frozen }) => space.frozen === frozen);
      this.#thaw(refused);
      this.#refused(error, refused);
      if (this.#isWritingBulk && (this.isFull || isStoreDamage(error)))
        await this.#dropUnsaved().catch((failure: unknown) => this.fail(failure));
      return codeOf(error) === "StoreFull" ? "full" : "refused";
    }
    if (written.parts.length > 0) this.flushCount++;
    this.flushedBytes += written.sizeBytes;
    for (const part of written.parts) await this.#settle(part);
    this.#policy.countEntries();
    cache.trim();
    return "written";
  }

  async #writeBatch(job: readonly FlushPart[]): Promise<WrittenJob> {
    const { batch, parts } = await assembleBatch(job, this.#deps);
    if (parts.length === 0) return { parts, sizeBytes: 0 };
    await this.#deps.log.syncExecuted(parts.map(toApplied));
    this.#makeRoomFor(batch);
    await this.#deps.store.write(batch, { sync: true });
    return { parts, sizeBytes: batch.sizeBytes };
  }

  async #writeBulk(job: readonly FlushPart[]): Promise<WrittenJob> {
    await this.#deps.log.syncExecuted(job.filter(({ frozen }) => !frozen.isAbandoned).map(toApplied));
    let sizeBytes = 0;
    return await writeBulkJob(job, this.#deps, (batch) => {
      this.#makeRoomFor(batch);
      sizeBytes += batch.sizeBytes;
      if (sizeBytes < this.#batchBytes) return;
      sizeBytes = 0;
      this.#beginBatch();
    });
  }

  #beginBatch(): void {
    this.#batchEnd?.resolve();
    this.#batchEnd = Promise.withResolvers();
  }

  #thaw(parts: readonly FlushPart[]): void {
    for (const { space, frozen } of parts) if (space.frozen === frozen) this.#deps.cache.dirty.thaw(space, frozen);
  }

  /**
   * Reopens the database after a bulk job has failed. Its batches may be visible without being durable,
   * so a slot that was rolled back meanwhile would apply their entries twice.
   */
  async #dropUnsaved(): Promise<void> {
    if (this.isFull) this.#deps.makeDiskRoom();
    if (await this.#closeAndOpen()) return;
    if (this.#isFailed) this.fail(new OperatingError("StoreFailed", "the database is damaged, and its disk is full"));
  }

  /**
   * Frees memory before an unusually large batch is written, because the storage engine makes its own copies of the batch.
   * The node's memory budget allows only for batches of normal size, and one large command can produce a larger batch.
   */
  #makeRoomFor({ sizeBytes }: StoreBatch): void {
    if (sizeBytes > this.#options.slotDirtyBytes + 2 * this.#batchBytes)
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
    // Eviction's gaps assume that a flushed record has its entry at its expiry, and that no other entry is added.
    if (frozen.list.hasKeptEntries || frozen.movedExpiryKeys.count > 0) space.expiryGaps = undefined;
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
      this.#doubtful.note(parts);
    } else if (isStoreDamage(error)) {
      if (this.#isWritingBulk) this.#doubtful.note(parts);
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
   * Tries to reopen the database, and returns whether it succeeded.
   * After a full disk, the database refuses all writes until it is reopened.
   */
  async #reopen(): Promise<boolean> {
    const { makeDiskRoom, cache } = this.#deps;
    if (!makeDiskRoom() || this.#doubtful.isReplaying) return false;
    this.#reopenAtTick = cache.dirty.tick + REOPEN_TICKS;
    return await this.#closeAndOpen();
  }

  /**
   * Closes and reopens the database, and pauses reads meanwhile.
   * Returns false if the disk is too full to open it. Reads then stay paused.
   */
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
    await this.#doubtful.resolve();
    this.isFull = false;
    reads.resume();
    return true;
  }
}

function toApplied({ space: { table, slot }, frozen }: FlushPart): AppliedSpace {
  return { table, slot, index: frozen.record.applied.index };
}
