/** Deletes old segments of the log, and flushes the slots whose unflushed entries pin them. */

import { type Clock, every, type RepeatingTimer } from "../base/clock.ts";
import type { Binlog } from "../binlog/binlog.ts";
import type { Segment, SlotLog } from "../binlog/log-index.ts";
import { decideRetention, type RetentionLimits, type RetentionSlot } from "../binlog/retention.ts";

const CHECK_EVERY_MS = 1000;
/**
 * The log that waits for the archiver, for a flush or for receipts to expire may take at most this fraction of (current log size + space left for writes).
 * The limit shrinks as the data grows, so neither a lagging archiver nor a postponed flush fills the disk.
 */
const DISK_SHARE = 1 / 4;

export interface LogTrimmerDeps {
  readonly log: Binlog;
  readonly clock: Clock;
  readonly slots: () => Iterable<RetentionSlot>;
  /** Flushes a slot. The flusher reports failures itself. */
  readonly flush: (log: SlotLog) => Promise<void>;
  /** Returns the bytes that can still be written before writes are refused. */
  readonly roomBytes?: () => number;
  readonly fatal: (error: unknown) => void;
}

export class LogTrimmer {
  /** Segments removed since the start. */
  droppedCount = 0;
  /** The size of the segments that only the archiver needs, as of the last pass. They give way when the disk fills. */
  archiveLogBytes = 0;
  /** The limits on how much log is kept. A change takes effect at the next call of `trim`. */
  limits: RetentionLimits;
  readonly #deps: LogTrimmerDeps;
  #timer: RepeatingTimer | undefined;
  #isStopped = false;

  constructor(limits: RetentionLimits, deps: LogTrimmerDeps) {
    this.limits = limits;
    this.#deps = deps;
  }

  start(): void {
    const { log, slots } = this.#deps;
    // Measure at once. Otherwise the first reports after a restart would count the archiver's log as data.
    this.#measureArchiveLog(decideRetention(log.index.segments, slots(), this.limits).neededFrom);
    this.#timer = every(this.#deps.clock, CHECK_EVERY_MS, () => this.trim().catch(this.#deps.fatal));
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#timer?.stop();
  }

  /** Runs one retention pass: deletes the segments that are no longer needed, and flushes the slots that pin old segments. */
  async trim(): Promise<void> {
    await Promise.all([this.#deps.log.receipts.sweep(), this.#trimSegments()]);
  }

  async #trimSegments(): Promise<void> {
    const { log, slots, flush } = this.#deps;
    const { segments } = log.index;
    if (segments.length < 2) return;
    const logBytes = segments.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
    const receiptsNeed = log.receipts.listNeeds();
    const needs = Array.from(slots(), (slot) => ({ ...slot, receiptsNeedFrom: receiptsNeed(slot.log) }));
    const { keepFrom, neededFrom, losesReceipts, flushFirst } = decideRetention(
      segments,
      needs,
      this.#fitLimits(logBytes),
    );
    if (keepFrom !== segments[0] && (await log.receipts.admitTrim(losesReceipts))) {
      // Sync before deleting segments, whatever the fsync policy.
      // Newer segments carry copies of the slots' positions and Raft states,
      // which must be durable before the originals are deleted.
      await log.syncer.sync();
      const droppedCount = await log.dropBefore(keepFrom);
      this.droppedCount += droppedCount;
    }
    this.#measureArchiveLog(neededFrom);
    for (const pinning of flushFirst) {
      if (this.#isStopped) return;
      // Ignore a failure, because the flusher reports a full disk itself. The old segment is kept until a later flush succeeds.
      await flush(pinning).catch(() => undefined);
    }
  }

  #measureArchiveLog(neededFrom: Segment): void {
    const kept = this.#deps.log.index.segments.filter(({ firstSequence }) => firstSequence < neededFrom.firstSequence);
    this.archiveLogBytes = kept.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  }

  #fitLimits(logBytes: number): RetentionLimits {
    const { limits } = this;
    const roomBytes = this.#deps.roomBytes?.() ?? Number.POSITIVE_INFINITY;
    const shareBytes = (roomBytes + logBytes) * DISK_SHARE;
    // Without room, the log does not grow, and the flusher spaces out its attempts by itself.
    const pinnedBytes = roomBytes === 0 ? limits.pinnedBytes : Math.min(limits.pinnedBytes, shareBytes);
    const receiptBytes = Math.min(limits.followerBytes, shareBytes);
    return { ...limits, archiveBytes: Math.min(limits.archiveBytes, shareBytes), receiptBytes, pinnedBytes };
  }
}
