/**
 * Writes back: brings the dirty records of slots to the database, each slot's together with its slot record in one
 * atomic batch. The loop is never stalled: a dirty set is frozen, encoded in slices between turns,
 * written by the storage engine's thread, and marked clean in slices. New pages of a large set go ahead of it (pages-ahead.ts).
 *
 * Invariants
 * - A batch is written only after the log durably has all that was executed before the freeze (`LogGate`).
 * - Every batch is written with `sync`. LevelDB 1.20 closes a full log file without syncing it, so a later synced
 *   batch would not cover it: after a power loss a slot's older batch could be missing behind a newer one
 *   (docs/decisions/0010-every-flush-is-synced.md). So what is flushed is durable.
 * - One job at a time. A slot is in at most one.
 * - A full disk loses nothing: what could not be written is dirty again, and the database is reopened once there is
 *   room. Any other failure of the database ends in `fatal`.
 * - A batch that was refused so may be in the database nevertheless, from its next opening on: LevelDB does not know
 *   whether its log has it. `flushed` is read again then. A replay that had begun would find some of what it is to execute
 *   executed: so the database is not closed while a slot is behind such a batch, and none goes back while it is closed.
 */

import { type Clock, delay, every, nextTurn, type Timer } from "../../base/clock.ts";
import { codeOf, OperatingError } from "../../base/errors.ts";
import { SerialQueue } from "../../base/serial-queue.ts";
import type { Pace } from "../../base/time/pace.ts";
import { makeRoom } from "../../resp/memory-shortage.ts";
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

/** The log, as the flusher needs it: the database never knows what the log does not. */
export interface LogGate {
  /**
   * Resolves once all that was executed before the call is appended and durable, and with it what `spaces` had
   * applied. Rejects with the OperatingError `LogRefused` where an append failed, now or since they were frozen: the
   * flush is put off; any other error ends the node.
   */
  syncExecuted(spaces: readonly AppliedSpace[]): Promise<void>;
}

/** A slot, and the index of the last entry that what is to be written of it has. */
export interface AppliedSpace {
  readonly table: number;
  readonly slot: number;
  readonly index: number;
}

export interface FlusherOptions {
  /** Rounds of looking at what is due. */
  readonly tickMs: number;
  /** Rounds after which a slot is flushed: some seconds, since rewriting hot records costs more than all else. */
  readonly ageTicks: number;
  /** A slot is flushed when it has more dirty bytes than this, so that no batch is much larger. */
  readonly slotDirtyBytes: number;
  /** Dirty bytes of the node at which writes have to wait. */
  readonly dirtyLimitBytes: number;
}

export interface FlusherDeps {
  readonly store: Store;
  readonly cache: RecordCache;
  readonly reads: ReadPath;
  readonly writer: RecordWriter;
  readonly clock: Clock;
  readonly pace: Pace;
  readonly log: LogGate;
  /** Encodes the node's counters; part of every batch. */
  readonly counters: () => Buffer;
  /** The highest applied index that may be flushed now; replication holds a slot back with it. */
  readonly ceilingOf: (space: SlotSpace) => number;
  /** A ceiling that nothing lifts: the database holds only committed entries of a consistent table. */
  readonly commitIndexOf?: ((space: SlotSpace) => number) | undefined;
  /** Asked after StoreFull, before the database is opened again: whether the disk has room, which this may make. */
  readonly hasRoom: () => boolean;
  /** The database has marks of dropped generations that the collector may not have seen. */
  readonly onDroppedMarked: () => void;
  /** A batch with the slot's ordered index was refused, and may be in the database nevertheless. */
  readonly onIndexRefused: (space: SlotSpace) => void;
  /** The database is damaged and takes no writes any more. What is dirty stays in the cache, and in the log. */
  readonly onUnwritable: (error: unknown) => void;
  /** The database failed: ends the node. */
  readonly fatal: (error: unknown) => void;
}

/** Several slots share a batch up to a 32nd of the dirty limit, within these bounds: a node with many busy slots has few syncs. */
const JOB_BYTES = { least: 1024 * 1024, most: 4 * 1024 * 1024 };
/** Share of the dirty limit above which ages and ceilings no longer hold a flush back. */
const PRESSURE = 0.5;
const CEILING_PRESSURE = 0.75;
/**
 * Flushing a record costs more CPU than a SET does. So a busy node lets slots wait longer, and more rewrites share a flush.
 * It stops waiting after a number of changes that a recovery replays in a few seconds.
 */
const BUSY = { fromDirtyBytes: 2 * 1024 * 1024, ageFactor: 5, maxChangedBytes: 128 * 1024 * 1024 };
/**
 * The dirty limit also counts entries, because a recovery reads the old record of each, however small it is.
 * It allows one entry for so many of its bytes. Small caches reach the limit in bytes first.
 */
const ENTRY_LIMIT = { bytesPerEntry: 512, least: 256 * 1024 };
/** The longest delay of a write, when the dirty limit is reached. */
const MAX_WRITE_DELAY_MS = 50;
/** So many batches a replay waits for between two slices at most. */
const RELIEF_BATCHES = 4;
/** The database's own batch, and its memtable. */
const BATCH_COPIES = 2;
/** Between two attempts to open the database after StoreFull. */
const REOPEN_TICKS = 8;
/** How long a flush that was asked for waits for a commit. A leader without a majority steps down sooner. */
const COMMIT_WAIT = { limitMs: 5000, lookMs: 2 };

export class Flusher {
  flushCount = 0;
  flushedBytes = 0;
  /** Whether the disk was full at the last attempt: writes are refused meanwhile. */
  isFull = false;
  /** Up to when the database has everything. */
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
  /** The callers that wait for the work under way to end. */
  #waitingCount = 0;
  /** The last job, ended or not. */
  #flushing: Promise<unknown> = Promise.resolve();
  #held: SlotSpace[] = [];
  /** The job under way. */
  #writing: readonly FlushPart[] = [];
  #reopenAtTick = 0;
  /** Slots whose batch was refused for want of room since the database was opened, with the index that it had. */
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
    // While a batch is in doubt its slots go back and forth: nothing is known of them.
    if (this.isFull || this.#doubtful.size > 0) return;
    const frozen = [...this.#held.map((space) => space.frozen), ...this.#writing.map((part) => part.frozen)];
    this.saveTime.look(dirty.tickMs, { count: this.flushCount, dirty, frozen });
  }

  /** Ends after the job under way; what is dirty stays so. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#timer?.cancel();
    await this.#jobs.settled();
  }

  /** Runs `work` while no job is under way and the database is open: after a full disk it may not be for a while. */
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
   * Runs `work`, which writes to the database, while no job is under way; what it awaits holds up the jobs behind it.
   * Rejects with StoreFull, without a wait, while the database takes nothing.
   */
  async runAlone(work: () => Promise<void>): Promise<void> {
    await this.#exclusively(async () => {
      if (this.isFull) throw new OperatingError("StoreFull", "the disk is full: the database accepts no writes");
      await work();
    });
  }

  /** Writes what is no slot's dirty set. After StoreFull the database is opened again, as after a flush. */
  async write(batch: StoreBatch, options: WriteOptions): Promise<void> {
    try {
      this.#deps.writer.beforeWrite();
      await this.#deps.store.write(batch, options);
    } catch (error) {
      if (codeOf(error) === "StoreFull") this.#noteFull();
      throw error;
    }
  }

  /** Closes and opens the database between two jobs, so that it takes new options. Its iterators and pins end. */
  async reopenStore(): Promise<void> {
    await this.#exclusively(async () => {
      if (this.isFull || this.#isFailed || this.#isStopped) return;
      if (!(await this.#closeAndOpen())) this.#noteFull();
    }).catch((error: unknown) => this.fail(error));
  }

  /** Sets the dirty limit to a share of the option, while the cache has given way. */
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
   * What a replay waits for before it goes on, since the log is read faster than the database writes: nothing up to half
   * of the dirty limit, above it the batch under way, at the limit some more. Not for ever, while clients keep too much
   * dirty: a follower that fell behind would keep the log, and a new leader its clients. Where no batch can be written (a
   * full disk, a ceiling) none waits: it may be a replay that the flusher waits for.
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
    // Also those of the job under way: it may be refused.
    const writing = this.#writing.map(({ space }) => space);
    await this.#flushAllOf([...this.#held, ...writing, ...this.#deps.cache.dirty.queue]);
    this.saveTime.note(nowMs);
  }

  /** Ends the node. What the cache has may be half of a change: nothing more is taken from it. */
  fail(error: unknown): void {
    this.#isFailed = true;
    this.#deps.fatal(error);
  }

  /** The highest applied index that the database has of a slot, or may have from its next opening on. */
  storedIndex(space: SlotSpace): number {
    return Math.max(space.flushed.applied.index, this.#doubtful.get(space) ?? 0);
  }

  /** What is dirty, as a share of the limit. */
  #load(): number {
    const { sizeBytes } = this.#deps.cache.dirty;
    return Math.max(sizeBytes / this.#dirtyLimitBytes, this.#entryCount / this.#entryLimit);
  }

  async #awaitBatches(): Promise<void> {
    for (let count = 0; count < RELIEF_BATCHES; count++) {
      // A flush that is due has begun by then.
      await nextTurn();
      await this.#flushing;
      if (this.#load() < 1 || !(this.#isScheduled || this.#isRunning)) return;
    }
  }

  async #flushAllOf(spaces: readonly SlotSpace[]): Promise<void> {
    const held: SlotSpace[] = [];
    await this.#flushCommitted([...new Set(spaces)], held);
    // What changed in them after they were frozen. What is frozen by now has all that was dirty at the call.
    await this.#flushCommitted(held, []);
  }

  /** As `flushEach`, again and again for what is not committed. At a stop that stays in the log. */
  async #flushCommitted(spaces: readonly SlotSpace[], held: SlotSpace[]): Promise<void> {
    let left = await this.#flushEach(spaces, held);
    for (let ms = 0; left.length > 0 && !this.#isStopped; ms += COMMIT_WAIT.lookMs) {
      if (ms >= COMMIT_WAIT.limitMs) {
        throw new OperatingError("NotCommitted", "a majority of a consistent table's replicas lacks its last writes");
      }
      await delay(this.#deps.clock, COMMIT_WAIT.lookMs);
      left = await this.#flushEach(
        left.flatMap(({ space, frozen }) => (space.frozen === frozen ? [space] : [])),
        [],
      );
    }
  }

  /** Flushes what is frozen of each slot, else all that is dirty of it; adds to `held` those that were frozen. Gives what is not committed. */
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

  /** Freezes a slot, or takes what is frozen already and held. Undefined where it has nothing to flush. */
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
        // Under load there is always a next job: others would never have their turn.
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

  /** Freezes what is due and gathers up to `#jobBytes` of it. */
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
    // A freeze would take all arriving pages in one turn.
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

  /** False where it was refused: what is undone then waits behind this round, so that none may follow in it. */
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

  /** The memory budget has room for the usual batches. One large command can make a larger one, which the database copies on its own threads. */
  #makeRoomFor({ sizeBytes }: StoreBatch): void {
    if (sizeBytes > this.#options.slotDirtyBytes + 2 * this.#jobBytes) makeRoom(BATCH_COPIES * sizeBytes);
  }

  /** The database has a slot's frozen set: what has not changed since is clean. */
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

  /** Closes and opens the database, which refuses all writes after a full disk until then. */
  async #reopen(): Promise<boolean> {
    const { hasRoom, cache } = this.#deps;
    if (!hasRoom() || this.#isReplaying()) return false;
    this.#reopenAtTick = cache.dirty.tick + REOPEN_TICKS;
    return await this.#closeAndOpen();
  }

  /** False if the disk is too full for that. Reads then stay paused. */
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

  /** Whether a slot went back to what was flushed, and has not executed yet what a batch may hold. */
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
      // It comes from a FLUSHDB that was executed again, with another generation.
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
