/**
 * Decides which segments of the log can be deleted. Pure.
 * - Recovery needs the entries above each slot's durable applied index.
 * - Followers need the entries that they have not acknowledged, up to a size limit. A follower that lags further gets a snapshot.
 * - A snapshot in flight is useless without the log that follows it, so that log has a larger limit.
 * - A lagging archive has the followers' limit, or a lower one on a small or full disk.
 * Only a prefix of the log can be deleted, and never the segment that is being written.
 */

import { assert } from "../base/assert.ts";
import type { Segment, SlotLog } from "./log-index.ts";

export interface RetentionSlot {
  readonly log: SlotLog;
  /** Applied index of the slot's last batch that is durable in the database. */
  readonly durableIndex: number;
  /** The lowest index that a follower still needs; Infinity where none does. */
  readonly followersNeedFrom: number;
  /** The lowest index needed by a follower that is receiving a snapshot. Infinity if there is no such follower. */
  readonly copiesNeedFrom: number;
  /** The lowest index that the archive lacks. Absent in a table that is not archived. */
  readonly archiveNeedsFrom?: number | undefined;
}

export interface RetentionLimits {
  /** Bytes of log that are kept for followers at most. */
  readonly followerBytes: number;
  /** The most bytes of log that are kept for followers that are receiving a snapshot. */
  readonly copyBytes: number;
  /** Bytes of log that the disk can spare for the archive. Absent: as many as for followers. */
  readonly archiveBytes?: number | undefined;
  /** A slot is flushed first if its unflushed entries pin a segment that is more than this many bytes from the log's end. */
  readonly pinnedBytes: number;
}

export interface RetentionDecision {
  /** The oldest segment to keep. */
  readonly keepFrom: Segment;
  /** Slots to flush so that older segments can go, the oldest pin first. */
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
  const archiveBytes = Math.min(limits.followerBytes, limits.archiveBytes ?? limits.followerBytes);
  const archiveKeeps = oldestWithin(segments, archiveBytes).firstSequence;
  const pinnedKeep = oldestWithin(segments, limits.pinnedBytes).firstSequence;
  let keepFrom = current.firstSequence;
  const pins: { readonly log: SlotLog; readonly segment: number }[] = [];
  for (const { log, durableIndex, followersNeedFrom, copiesNeedFrom, archiveNeedsFrom } of slots) {
    const recovery = oldestHolding(log, durableIndex + 1);
    const followers = oldestHolding(log, followersNeedFrom);
    const copies = oldestHolding(log, copiesNeedFrom);
    keepFrom = Math.min(keepFrom, recovery, Math.max(followers, followersKeep), Math.max(copies, copiesKeep));
    if (archiveNeedsFrom !== undefined) {
      keepFrom = Math.min(keepFrom, Math.max(oldestHolding(log, archiveNeedsFrom), archiveKeeps));
    }
    if (recovery < pinnedKeep) pins.push({ log, segment: recovery });
  }
  pins.sort((a, b) => a.segment - b.segment);
  return {
    keepFrom: segments.find((segment) => segment.firstSequence >= keepFrom) ?? current,
    flushFirst: pins.map((pin) => pin.log),
  };
}

/** First sequence of the oldest segment that holds an entry of the slot at or above `index`; Infinity: none does. */
function oldestHolding(log: SlotLog, index: number): number {
  if (index > log.index) return Number.POSITIVE_INFINITY;
  return log.ranges.find((range) => range.lastIndex >= index)?.segment.firstSequence ?? Number.POSITIVE_INFINITY;
}

/** Returns the oldest segment that, with all newer segments, fits in `limitBytes`. If none fits, returns the newest segment. */
function oldestWithin(segments: readonly Segment[], limitBytes: number): Segment {
  let sizeBytes = 0;
  let oldest = segments.at(-1) as Segment;
  for (let i = segments.length - 1; i >= 0; i--) {
    const segment = segments[i] as Segment;
    sizeBytes += segment.sizeBytes;
    if (sizeBytes > limitBytes) break;
    oldest = segment;
  }
  return oldest;
}
