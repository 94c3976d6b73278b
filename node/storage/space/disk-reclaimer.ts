/**
 * Reclaims the disk space of deleted data. RocksDB compacts only when writes arrive, so a node that is idle or refuses
 * writes would never free that space.
 * Each pass of the reclaimer may compact the following, in small steps:
 *
 * - slots that have shrunk or were dropped, once enough of their data is deleted;
 * - the whole database, after the COMPACT command, or if the node is idle and its files are much larger than its data;
 * - finally the blob files, if they hold many deleted values.
 *
 * Invariants
 * 1. A compaction starts only if the disk has room for its largest possible output.
 * 2. The same data is compacted again only after more deletes, or after a COMPACT command.
 * 3. Unless the disk is short of space, passes run for at most a fifth of the time.
 */

import { type Clock, every, type RepeatingTimer } from "../../base/clock.ts";
import type { Service } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/log.ts";
import { COMPACT_FROM_BYTES } from "../../engine/cleanup/garbage.ts";
import type { Generation } from "../../engine/format/key-codec.ts";
import { type FileUse, sumBlobs } from "../../engine/rocksdb/blob-files.ts";
import type { StoreRange } from "../../engine/store/store.ts";
import type { DiskReport } from "../../meta/reports/disk-report.ts";
import type { NodeStore } from "../node-store.ts";
import { BlobCollector, type BlobStore } from "./blob-collector.ts";
import { stepBytes } from "./compaction-room.ts";
import { findEndOfStep, findRuns, rangeOfRun } from "./range-steps.ts";
import { SlotPeaks } from "./slot-peaks.ts";

export const CHECK_EVERY_MS = 5000;
/** After a pass of compactions, the reclaimer pauses for this many times as long as the pass took. */
const PAUSE_FACTOR = 4;
/**
 * While the disk has room, a compaction waits until a mass deletion is nearly over.
 * That is assumed once the deletes since the last check are less than this fraction of all bytes to reclaim.
 */
const ENDING_SHARE = 0.05;
/** The limit on dropped generations that wait for a compaction. With more of them, a compaction starts even if it frees little. */
const MAX_DROPPED = 16_384;
/**
 * The database counts as bloated if its files are this many times as large as its data.
 * This catches data that was written and deleted between two checks.
 */
const BLOAT_FACTOR = 2;
/**
 * A full compaction for bloat also requires that the files have grown by this factor since the last full compaction.
 * With tiny records, even fully compacted files can exceed BLOAT_FACTOR, and would otherwise be compacted again and again.
 */
const GROWTH_FACTOR = 1.5;

/** How much data must have been deleted before a compaction is worthwhile. All fields are fractions from 0 to 1. */
interface Thresholds {
  /** The fraction by which a slot must have shrunk from its peak size to be compacted. */
  readonly slot: number;
  /** Slots are compacted only if the bytes that they have shrunk by add up to this fraction of the node's data. */
  readonly node: number;
  /** Blob files are rewritten once their deleted values exceed this fraction of the size of all database files. */
  readonly blobs: number;
}

/** The compaction thresholds, by the state of the disk. A disk that fails writes has no entry here, so no compaction is started. */
const THRESHOLDS: Readonly<Record<string, Thresholds>> = {
  Ok: { slot: 0.25, node: 0.05, blobs: 0.25 },
  Low: { slot: 0.1, node: 0, blobs: 0.1 },
  Full: { slot: 0.01, node: 0, blobs: 0.05 },
};
const REQUESTED_BLOB_SHARE = 0.01;

export interface DiskReclaimerDeps {
  readonly directory: string;
  readonly clock: Clock;
  readonly log: Pick<Logger, "info" | "warn">;
  readonly disk: () => DiskReport;
  /** The size of each slot's flushed data, by its generation. */
  readonly slotSizes: () => ReadonlyMap<Generation, number>;
  /** Whether all keys of a dropped generation are deleted. */
  readonly isDeleted: (generation: Generation) => Promise<boolean>;
  /** The garbage collector's count of deletions. If it keeps rising, dropped data is still being deleted. */
  readonly deletedCount: () => number;
  /** Resolves when all executed commands are in the database. */
  readonly flush: () => Promise<void>;
  readonly store: BlobStore & Pick<NodeStore, "compactUnchecked" | "approximateSize">;
}

/** The sizes that one periodic check has measured. They decide whether to compact. */
interface Survey {
  readonly sizes: ReadonlyMap<Generation, number>;
  /** The size of all slots' data, including dropped generations that are not deleted yet. */
  readonly liveBytes: number;
  readonly fileBytes: number;
  readonly deadBlobBytes: number;
  /**
   * The generations that have shrunk from their peak size by the fraction `Thresholds.slot`.
   * `lostBytes` is how much they have shrunk in total.
   */
  readonly shrunk: readonly Generation[];
  readonly lostBytes: number;
  readonly deletedCount: number;
}

export class DiskReclaimer implements Service {
  readonly #deps: DiskReclaimerDeps;
  readonly #peaks: SlotPeaks;
  readonly #blobs: BlobCollector;
  readonly #stopping = new AbortController();
  /** Dropped generations whose keys are all deleted. */
  readonly #deleted = new Set<Generation>();
  #timer: RepeatingTimer | undefined;
  #last: Survey | undefined;
  /** The two phases of a COMPACT request: it waits for a flush, and then for the next pass. */
  #isFlushing = false;
  #isRequested = false;
  #pass: Promise<void> | undefined;
  /** When the pause after the last pass ends; monotonic ms. */
  #pauseEndMs = 0;
  #lacksRoom = false;

  constructor(deps: DiskReclaimerDeps) {
    this.#deps = deps;
    this.#peaks = new SlotPeaks(deps.directory);
    this.#blobs = new BlobCollector(deps.store, (sizeBytes) => this.#mayWrite(sizeBytes));
  }

  /** Whether a pass is running or was requested. */
  get isCompacting(): boolean {
    return this.#isFlushing || this.#isRequested || this.#pass !== undefined;
  }

  async start(): Promise<void> {
    await this.#peaks.load();
    this.#peaks.raise(this.#deps.slotSizes());
    this.#timer = every(this.#deps.clock, CHECK_EVERY_MS, () => this.#check().catch(this.#warn));
  }

  /** Stops without waiting for a running compaction, which ends when the database closes. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#timer?.stop();
    await this.#peaks.save();
  }

  /** Requests a full pass, for the COMPACT command. All requests that arrive before the pass begins share it. */
  request(): void {
    if (this.#isFlushing) return;
    this.#isFlushing = true;
    const flushed = this.#deps.flush().catch(this.#warn);
    void flushed.then(() => {
      this.#isFlushing = false;
      this.#isRequested = true;
    });
  }

  async #check(): Promise<void> {
    this.#peaks.raise(this.#deps.slotSizes());
    await this.#peaks.save();
    const { state } = this.#deps.disk();
    const thresholds = THRESHOLDS[state];
    if (thresholds === undefined || this.#pass !== undefined) return;
    const [last, now] = [this.#last, await this.#survey(thresholds)];
    this.#last = now;
    this.#peaks.compactedBytes = Math.min(this.#peaks.compactedBytes, now.fileBytes);
    const isUrgent = state !== "Ok";
    const isPaused = this.#deps.clock.monotonicMs() < this.#pauseEndMs;
    if (isPaused && !isUrgent) return;

    const isRequested = this.#isRequested;
    this.#isRequested = false;
    const isIdle = last !== undefined && isUnchanged(last, now);
    const isWhole = isRequested || (isIdle && this.#isBloated(now));
    const isEnding = now.lostBytes - (last?.lostBytes ?? 0) < ENDING_SHARE * now.lostBytes;
    const isWorthIt = now.lostBytes >= Math.max(COMPACT_FROM_BYTES, thresholds.node * now.liveBytes);
    const hasShrunk = (isWorthIt && (isUrgent || isEnding)) || this.#deleted.size > MAX_DROPPED;
    // Collect blob files only if the node is idle or short of space. While writes arrive, RocksDB's own compactions collect them.
    const hasDeadBlobs = (isUrgent || isIdle) && now.deadBlobBytes > leastDeadBytes(now.fileBytes, thresholds.blobs);
    if (!isWhole && !hasShrunk && !hasDeadBlobs) return;
    const blobShare = isRequested ? REQUESTED_BLOB_SHARE : thresholds.blobs;
    this.#pass = this.#run(now, isWhole ? "all" : hasShrunk ? now.shrunk : [], blobShare).finally(() => {
      this.#pass = undefined;
    });
  }

  async #survey(thresholds: Thresholds): Promise<Survey> {
    const { slotSizes, isDeleted, deletedCount, store } = this.#deps;
    const sizes = new Map(slotSizes());
    for (const generation of this.#peaks.generations) {
      if (sizes.has(generation) || this.#stopping.signal.aborted) continue;
      if (!this.#deleted.has(generation) && (await isDeleted(generation))) this.#deleted.add(generation);
      sizes.set(generation, this.#deleted.has(generation) ? 0 : this.#peaks.of(generation));
    }
    const lossOf = (generation: Generation): number => this.#peaks.of(generation) - (sizes.get(generation) ?? 0);
    const shrunk = [...sizes.keys()].filter((one) => lossOf(one) > thresholds.slot * this.#peaks.of(one));
    const use = await store.fileUse();
    return {
      sizes,
      liveBytes: [...sizes.values()].reduce((sum, size) => sum + size, 0),
      fileBytes: fileBytesOf(use),
      deadBlobBytes: sumBlobs(use.blobs, "deadBytes"),
      shrunk,
      lostBytes: shrunk.reduce((sum, generation) => sum + lossOf(generation), 0),
      deletedCount: deletedCount(),
    };
  }

  #isBloated({ fileBytes, liveBytes }: Survey): boolean {
    return (
      fileBytes - COMPACT_FROM_BYTES > Math.max(BLOAT_FACTOR * liveBytes, GROWTH_FACTOR * this.#peaks.compactedBytes)
    );
  }

  async #run(survey: Survey, chosen: readonly Generation[] | "all", blobShare: number): Promise<void> {
    const { clock, store, log } = this.#deps;
    const startMs = clock.monotonicMs();
    try {
      const isDone = await this.#compactSlots(survey, chosen);
      if (this.#stopping.signal.aborted) return;
      const use = await store.fileUse();
      const leastBytes = leastDeadBytes(fileBytesOf(use), blobShare);
      if (sumBlobs(use.blobs, "deadBytes") > leastBytes) await this.#blobs.collect(leastBytes / 2);
      const afterBytes = fileBytesOf(await store.fileUse());
      if (isDone && chosen === "all") this.#peaks.noteAllCompacted(afterBytes);
      if (this.#lacksRoom) return;
      const tookMs = Math.round(clock.monotonicMs() - startMs);
      log.info({ beforeBytes: survey.fileBytes, afterBytes, tookMs }, "compacted the database to free disk space");
    } catch (error) {
      this.#warn(error);
    } finally {
      const endMs = clock.monotonicMs();
      this.#pauseEndMs = endMs + PAUSE_FACTOR * (endMs - startMs);
    }
  }

  /** Compacts the chosen generations in steps. Returns false if a shutdown or a lack of room ended it early. */
  async #compactSlots({ sizes, liveBytes }: Survey, chosen: readonly Generation[] | "all"): Promise<boolean> {
    const { store } = this.#deps;
    const measure = (range: StoreRange) => store.approximateSize(range);
    const everything = [0, ...sizes.keys(), Number.MAX_SAFE_INTEGER - 1];
    for (const run of chosen === "all" ? [everything] : await findRuns(chosen, measure)) {
      const range = rangeOfRun(run);
      for (let { gte } = range; gte.compare(range.lt) < 0;) {
        const lt = await findEndOfStep({ gte, lt: range.lt }, measure);
        if (!this.#mayWrite(stepBytes(await store.fileUse(), liveBytes))) return false;
        await store.compactUnchecked({ gte, lt });
        gte = lt;
      }
      // A compaction that the shutdown cancels may return without an error, so do not record the range as compacted.
      if (this.#stopping.signal.aborted) return false;
      for (const generation of run) {
        this.#peaks.set(generation, sizes.get(generation) ?? 0);
        this.#deleted.delete(generation);
      }
    }
    return true;
  }

  #mayWrite(neededBytes: number): boolean {
    const { state, availableBytes } = this.#deps.disk();
    if (this.#stopping.signal.aborted || !(state in THRESHOLDS)) return false;
    const lackedRoom = this.#lacksRoom;
    this.#lacksRoom = availableBytes < neededBytes;
    if (this.#lacksRoom && !lackedRoom) {
      const message = "too little free space to compact deleted data: enlarge the volume or delete more data";
      this.#deps.log.warn({ neededBytes, availableBytes }, message);
    }
    return !this.#lacksRoom;
  }

  readonly #warn = (error: unknown): void => {
    if (!this.#stopping.signal.aborted) this.#deps.log.warn({ error }, "could not compact deleted data");
  };
}

function fileBytesOf({ sstBytes, blobs }: FileUse): number {
  return sstBytes + sumBlobs(blobs, "liveBytes") + sumBlobs(blobs, "deadBytes");
}

function leastDeadBytes(fileBytes: number, share: number): number {
  return Math.max(COMPACT_FROM_BYTES, share * fileBytes);
}

function isUnchanged(last: Survey, now: Survey): boolean {
  return last.fileBytes === now.fileBytes && last.liveBytes === now.liveBytes && last.deletedCount === now.deletedCount;
}
