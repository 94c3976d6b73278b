/**
 * Decides which segments of the log can be deleted. Pure. Entries are kept for:
 * - Recovery, until their effects are safely on disk in the database.
 * - Followers that have not acknowledged them, up to `followerBytes`. A follower that lags further gets a snapshot.
 * - Followers that are receiving a snapshot, up to the larger `copyBytes`. The snapshot is useless without the entries after it.
 * - Receipts that their senders may still ask for, up to `receiptBytes`.
 * - The archive, up to `archiveBytes` on the disk and `archiveIndexBytes` in memory. Beyond that the archive gets a gap.
 *
 * Segments are deleted oldest first. The segment that is being written is never deleted.
 */

import { assert } from "../base/assert.ts";
import type { Segment, SlotLog } from "./log-index.ts";

export interface RetentionSlot {
  readonly log: SlotLog;
  /** The index of the slot's last entry whose effects are safely on disk in the database. Recovery needs all later entries. */
  readonly durableIndex: number;
  /** The lowest index that a follower still needs; Infinity where none does. */
  readonly followersNeedFrom: number;
  /** The lowest index needed by a follower that is receiving a snapshot. Infinity if there is no such follower. */
  readonly copiesNeedFrom: number;
  /** The lowest index that the archive lacks. Absent in a table that is not archived. */
  readonly archiveNeedsFrom?: number | undefined;
  /** The lowest index with a receipt that may still be asked for. */
  readonly receiptsNeedFrom?: number | undefined;
}

export interface RetentionLimits {
  /** The maximum size of the log that is kept for followers that are behind. */
  readonly followerBytes: number;
  /** The most bytes of log that are kept for followers that are receiving a snapshot. */
  readonly copyBytes: number;
  /** The most bytes of log that are kept for receipts. The default is `followerBytes`. */
  readonly receiptBytes?: number;
  /** The maximum size of the log that is kept for entries that are not archived yet. */
  readonly archiveBytes: number;
  /** The most memory that the index of that log may take, counted by `Segment.indexBytes`. */
  readonly archiveIndexBytes: number;
  /**
   * A segment cannot be deleted while a slot has unflushed entries in it.
   * Once such a segment is more than this many bytes before the log's end, the slot is listed in `flushFirst`.
   */
  readonly pinnedBytes: number;
}

export interface RetentionDecision {
  /** The oldest segment to keep. */
  readonly keepFrom: Segment;
  /** The oldest segment that would be kept without an archive. */
  readonly neededFrom: Segment;
  /** Whether a segment before `keepFrom` has a receipt that may still be asked for. */
  readonly losesReceipts: boolean;
  /** The slots to flush so that old segments can be deleted. The slot that needs the oldest segment comes first. */
  readonly flushFirst: readonly SlotLog[];
}

/** Decides which segments to keep and which slots to flush. `segments` must be sorted oldest first, and must not be empty. */
export function decideRetention(
  segments: readonly Segment[],
  slots: Iterable<RetentionSlot>,
  limits: RetentionLimits,
): RetentionDecision {
  const current = segments.at(-1);
  assert(current !== undefined, "a log has a segment");
  const followersKeep = oldestWithin(segments, limits.followerBytes).firstSequence;
  const copiesKeep = oldestWithin(segments, limits.copyBytes).firstSequence;
  const archiveKeeps = Math.max(
    oldestWithin(segments, limits.archiveBytes).firstSequence,
    oldestWithin(segments, limits.archiveIndexBytes, "indexBytes").firstSequence,
  );
  const pinnedKeep = oldestWithin(segments, limits.pinnedBytes).firstSequence;
  let neededFrom = current.firstSequence;
  let unarchivedFrom = current.firstSequence;
  let receiptsFrom = current.firstSequence;
  const pins: { readonly log: SlotLog; readonly segment: number }[] = [];
  for (const { log, durableIndex, followersNeedFrom, copiesNeedFrom, archiveNeedsFrom, receiptsNeedFrom } of slots) {
    const recovery = oldestHolding(log, durableIndex + 1);
    const followers = oldestHolding(log, followersNeedFrom);
    const copies = oldestHolding(log, copiesNeedFrom);
    neededFrom = Math.min(neededFrom, recovery, Math.max(followers, followersKeep), Math.max(copies, copiesKeep));
    if (archiveNeedsFrom !== undefined) unarchivedFrom = Math.min(unarchivedFrom, oldestHolding(log, archiveNeedsFrom));
    if (receiptsNeedFrom !== undefined) receiptsFrom = Math.min(receiptsFrom, oldestHolding(log, receiptsNeedFrom));
    if (recovery < pinnedKeep) pins.push({ log, segment: recovery });
  }
  pins.sort((a, b) => a.segment - b.segment);
  const segmentAt = (sequence: number) => segments.find(({ firstSequence }) => firstSequence >= sequence) ?? current;
  const receiptsKeep = oldestWithin(segments, limits.receiptBytes ?? limits.followerBytes).firstSequence;
  neededFrom = Math.min(neededFrom, Math.max(receiptsFrom, receiptsKeep));
  const keepFrom = segmentAt(Math.min(neededFrom, Math.max(unarchivedFrom, archiveKeeps)));
  return {
    keepFrom,
    losesReceipts: receiptsFrom < keepFrom.firstSequence,
    neededFrom: segmentAt(neededFrom),
    flushFirst: pins.map((pin) => pin.log),
  };
}

/**
 * Finds the oldest segment that has an entry of the slot at or above `index`.
 * Returns its `firstSequence`, or Infinity if there is no such segment.
 */
function oldestHolding(log: SlotLog, index: number): number {
  if (index > log.index) return Number.POSITIVE_INFINITY;
  return log.ranges[log.findRange(index)]?.segment.firstSequence ?? Number.POSITIVE_INFINITY;
}

/** Returns the oldest segment that, with all newer segments, fits in `limitBytes`. If none fits, returns the newest segment. */
function oldestWithin(
  segments: readonly Segment[],
  limitBytes: number,
  measure: "sizeBytes" | "indexBytes" = "sizeBytes",
): Segment {
  let sizeBytes = 0;
  let oldest = segments.at(-1) as Segment;
  for (let i = segments.length - 1; i >= 0; i--) {
    const segment = segments[i] as Segment;
    sizeBytes += segment[measure] ?? 0;
    if (sizeBytes > limitBytes) break;
    oldest = segment;
  }
  return oldest;
}
