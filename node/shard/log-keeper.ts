/**
 * Lets old segments of the log go, and has the slots that keep them flushed first.
 */

import { type Clock, every, type RepeatingTimer } from "../base/clock.ts";
import type { Binlog } from "../binlog/binlog.ts";
import type { SlotLog } from "../binlog/log-index.ts";
import { decideRetention, type RetentionLimits, type RetentionSlot } from "../binlog/retention.ts";

const CHECK_EVERY_MS = 1000;
/** The archive's share of the space that the log and clients could use. It shrinks as the data grow, so it never fills a disk. */
const ARCHIVE_SHARE = 1 / 4;

export interface LogKeeperDeps {
  readonly log: Binlog;
  readonly clock: Clock;
  readonly slots: () => Iterable<RetentionSlot>;
  /** Flushes a slot; its failures are the flusher's to report. */
  readonly flush: (log: SlotLog) => Promise<void>;
  /** What the disk takes before writes are refused. */
  readonly roomBytes?: () => number;
  readonly fatal: (error: unknown) => void;
}

export class LogKeeper {
  /** Segments removed since the start. */
  droppedCount = 0;
  /** A change holds from the next look on. */
  limits: RetentionLimits;
  readonly #deps: LogKeeperDeps;
  #timer: RepeatingTimer | undefined;
  #isStopped = false;

  constructor(limits: RetentionLimits, deps: LogKeeperDeps) {
    this.limits = limits;
    this.#deps = deps;
  }

  start(): void {
    this.#timer = every(this.#deps.clock, CHECK_EVERY_MS, () => this.keep().catch(this.#deps.fatal));
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#timer?.stop();
  }

  /** One look. */
  async keep(): Promise<void> {
    const { log, slots, flush, roomBytes } = this.#deps;
    const { segments } = log.index;
    if (segments.length < 2) return;
    const logBytes = segments.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
    const archiveBytes = roomBytes && (roomBytes() + logBytes) * ARCHIVE_SHARE;
    const { keepFrom, flushFirst } = decideRetention(segments, slots(), { ...this.limits, archiveBytes });
    // What later segments say anew (positions, promises) must be durable before the earlier ones go, whatever the policy.
    if (keepFrom !== segments[0]) await log.syncer.sync();
    const droppedCount = await log.dropBefore(keepFrom);
    this.droppedCount += droppedCount;
    for (const pinning of flushFirst) {
      if (this.#isStopped) return;
      // A full disk is the flusher's to report; the segment stays until the slot could be flushed.
      await flush(pinning).catch(() => undefined);
    }
  }
}
