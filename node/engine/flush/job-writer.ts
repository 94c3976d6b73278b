/**
 * Writes one flush job, which is the frozen sets of some slots. A slot's records and its slot record go into one atomic batch.
 * No step stalls the event loop:
 * 1. Encode the entries into a batch, in time slices. Many new pages go into separate, earlier batches (pages-ahead.ts).
 * 2. Write the batch on the storage engine's thread.
 * 3. Mark the entries clean, in time slices.
 *
 * Invariants
 * 1. A batch is written only after everything that was executed before the freeze is durable in the log (`LogGate`).
 * 2. Entries become clean only once their batch is durable (docs/decisions/0010-durable-storage.md#flushes).
 *    A small job syncs each batch. A large one bypasses the database's log, and flushes the memtable (bulk-job.ts).
 * 3. One job runs at a time. When it ends, each of its frozen sets is either written or dirty again.
 */

import { assert } from "../../base/assert.ts";
import { codeOf } from "../../base/errors.ts";
import type { WorkingMemory } from "../../resp/working-memory.ts";
import type { SlotSpace } from "../slot-space.ts";
import type { StoreBatch } from "../store/store.ts";
import { noteIndexedExpiry } from "../transactions/expiry-notes.ts";
import { bulkLimitBytes, isBulkJob, writeBulkJob } from "./bulk-job.ts";
import { assembleBatch, type FlushJobDeps, type FlushPart, splitJob, type WrittenJob } from "./flush-job.ts";
import type { FlusherOptions, FlushPolicy } from "./flush-policy.ts";
import { isLargePart, writePagesAhead } from "./pages-ahead.ts";
import type { StoreLock } from "./store-lock.ts";
import type { StoreFault, StoreRecovery } from "./store-recovery.ts";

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

export interface JobWriterDeps extends FlushJobDeps {
  readonly memory: WorkingMemory;
  readonly log: LogGate;
  readonly lock: StoreLock;
  readonly recovery: StoreRecovery;
  /** Whether the disk is nearly full. No bulk job starts then, because its failure would close the database for reads too. */
  readonly isDiskLow?: (() => boolean) | undefined;
  /** Called after a flush has marked generations for deletion in the database. It notifies the garbage collector. */
  readonly onDroppedMarked: () => void;
}

/**
 * After any outcome but `written`, the caller must release the store's lock before it starts another job,
 * because the rollback of refused writes waits for that lock. `full` stays the outcome even if the database has been reopened.
 */
export type JobOutcome = "written" | "logRefused" | StoreFault;

/**
 * Slots are added to a batch until it reaches 1/32 of the dirty limit. That size is clamped to these bounds.
 * Sharing a batch saves syncs on a node with many busy slots.
 */
const BATCH_BYTES = { least: 1024 * 1024, most: 4 * 1024 * 1024 };
/** How many copies of a batch the storage engine holds: one in its own write batch, and one in its memtable. */
const BATCH_COPIES = 2;

interface RunningJob {
  readonly kind: "batches" | "bulk";
  readonly parts: readonly FlushPart[];
  /** Resolves when the running batch ends. A bulk job counts as one batch for each `#batchBytes` that it writes. */
  batchEnd: PromiseWithResolvers<void>;
}

export class JobWriter {
  /** The batches and bulk jobs that were written since the start. */
  flushCount = 0;
  flushedBytes = 0;
  readonly #options: FlusherOptions;
  readonly #policy: FlushPolicy;
  readonly #deps: JobWriterDeps;
  readonly #batchBytes: number;
  #job: RunningJob | undefined;

  constructor(options: FlusherOptions, policy: FlushPolicy, deps: JobWriterDeps) {
    this.#options = options;
    this.#policy = policy;
    this.#deps = deps;
    this.#batchBytes = Math.min(BATCH_BYTES.most, Math.max(BATCH_BYTES.least, options.dirtyLimitBytes / 32));
  }

  /** How the running job is written. Undefined while none runs. */
  get jobKind(): RunningJob["kind"] | undefined {
    return this.#job?.kind;
  }

  get batchEnd(): Promise<void> | undefined {
    return this.#job?.batchEnd.promise;
  }

  /** The size, by `measureInMemtable`, up to which slots may be added to the next job. */
  get limitBytes(): number {
    return this.#mayWriteBulk ? bulkLimitBytes(this.#deps.store.memtableBytes) : this.#batchBytes;
  }

  /** Returns the slots of the running job. */
  list(): SlotSpace[] {
    return this.#job?.parts.map(({ space }) => space) ?? [];
  }

  /** Writes a job. The caller holds the store's lock. */
  async write(parts: readonly FlushPart[]): Promise<JobOutcome> {
    const { store, recovery } = this.#deps;
    assert(this.#job === undefined, "one flush job runs at a time");
    assert(recovery.condition === "writable", "a flush job starts on a writable database");
    assert(
      parts.every(({ space, frozen }) => space.frozen === frozen && frozen.phase === "held"),
      "a flush job has the current frozen sets of its slots, which no other job has had",
    );
    const kind = this.#mayWriteBulk && isBulkJob(parts, store.memtableBytes) ? "bulk" : "batches";
    const job: RunningJob = { kind, parts, batchEnd: Promise.withResolvers() };
    this.#job = job;
    let outcome: JobOutcome = "written";
    try {
      for (const group of kind === "bulk" ? [parts] : splitJob(parts, this.#batchBytes)) {
        if (outcome === "written") outcome = await this.#writeGroup(job, group);
        else this.#thaw(group);
        endBatch(job);
      }
    } finally {
      job.batchEnd.resolve();
      this.#job = undefined;
    }
    assert(
      parts.every(({ space, frozen }) => space.frozen !== frozen),
      "a flush job leaves no frozen set behind",
    );
    return outcome;
  }

  get #mayWriteBulk(): boolean {
    const { store, lock, isDiskLow } = this.#deps;
    return Number.isFinite(store.memtableBytes) && !lock.isStepping && !isDiskLow?.();
  }

  /** Writes the parts as one batch, or as a bulk job, and settles them. */
  async #writeGroup(job: RunningJob, parts: readonly FlushPart[]): Promise<JobOutcome> {
    const { cache, log, recovery } = this.#deps;
    let written: WrittenJob;
    try {
      for (const part of parts.filter(isLargePart)) {
        await log.syncExecuted([toApplied(part)]);
        const sizeBytes = await writePagesAhead(part, this.#deps);
        this.flushedBytes += sizeBytes;
      }
      written = await (job.kind === "bulk" ? this.#writeBulk(job) : this.#writeBatch(parts));
    } catch (error) {
      const refused = this.#thaw(parts);
      if (codeOf(error) === "LogRefused") return "logRefused";
      return await recovery.noteRefusal(error, refused, job.kind === "bulk");
    }
    if (written.parts.length > 0) this.flushCount++;
    this.flushedBytes += written.sizeBytes;
    for (const part of written.parts) await this.#settle(part);
    this.#policy.countEntries();
    cache.trim();
    return "written";
  }

  async #writeBatch(group: readonly FlushPart[]): Promise<WrittenJob> {
    const { batch, parts } = await assembleBatch(group, this.#deps);
    if (parts.length === 0) return { parts, sizeBytes: 0 };
    await this.#deps.log.syncExecuted(parts.map(toApplied));
    this.#makeRoomFor(batch);
    await this.#deps.store.write(batch, { sync: true });
    return { parts, sizeBytes: batch.sizeBytes };
  }

  async #writeBulk(job: RunningJob): Promise<WrittenJob> {
    const { parts } = job;
    await this.#deps.log.syncExecuted(parts.filter(({ frozen }) => !frozen.isAbandoned).map(toApplied));
    let sizeBytes = 0;
    return await writeBulkJob(parts, this.#deps, (batch) => {
      this.#makeRoomFor(batch);
      sizeBytes += batch.sizeBytes;
      if (sizeBytes < this.#batchBytes) return;
      sizeBytes = 0;
      endBatch(job);
    });
  }

  /** Makes the parts dirty again. Returns those that their slots had not abandoned before. */
  #thaw(parts: readonly FlushPart[]): readonly FlushPart[] {
    const current = parts.filter(({ space, frozen }) => space.frozen === frozen);
    for (const { space, frozen } of current) this.#deps.cache.dirty.thaw(space, frozen);
    return current;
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
}

function endBatch(job: RunningJob): void {
  job.batchEnd.resolve();
  job.batchEnd = Promise.withResolvers();
}

function toApplied({ space: { table, slot }, frozen }: FlushPart): AppliedSpace {
  return { table, slot, index: frozen.record.applied.index };
}
