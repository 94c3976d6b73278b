/**
 * Decides how a leader reconciles a follower's log with its own. It streams from their last common entry, probes for that entry,
 * or sends a snapshot. Pure.
 *
 * A position is {term, index, CRC of the entry}. Each entry carries the CRC of the previous one, so two logs that share a
 * position are identical up to it. All logs share the position before the first entry, which is all zeros.
 */

import type { LogPosition } from "../../wire/replication/binlog-sync.ts";
import type { SnapshotCause } from "../../wire/replication/snapshot.ts";

/** The part of a slot's log interface that a comparison needs. */
export interface LogView {
  readonly last: LogPosition;
  /** The lowest index that the log still holds; `last.index + 1` where it holds none. */
  readonly firstIndex: number;
  /**
   * Whether the log belongs to a consistent table. If so,
   * an entry is truncated only if it provably differs from the leader's log.
   * An entry that cannot be compared may be the last copy of a committed write.
   */
  readonly isConsistent?: boolean;
  positionAt(index: number): LogPosition | undefined;
  /** Returns the CRC of entry `index - 1`, which is stored in entry `index`. Returns undefined if the log lacks entry `index`. */
  previousCrcAt(index: number): number | undefined;
}

export type Comparison =
  /** The follower's log is a prefix of the leader's. Stream the entries, starting at the index `from`. */
  | { readonly kind: "stream"; readonly from: number }
  /** The follower has entries that the leader lacks. Send it the leader's positions between these indexes. */
  | { readonly kind: "probe"; readonly firstIndex: number; readonly lastIndex: number }
  | { readonly kind: "snapshot"; readonly cause: SnapshotCause };

export const NO_POSITION: LogPosition = { term: 0, index: 0, crc: 0 };

/** The most positions in one probe. 64 positions take about a kilobyte, and narrow down a million entries in four rounds. */
const MAX_PROBE_POSITIONS = 64;

/** Compares a follower's last position with the leader's log. */
export function compareLogs(log: LogView, theirs: LogPosition): Comparison {
  if (theirs.index === 0) {
    if (log.firstIndex <= 1) return { kind: "stream", from: 1 };
    return { kind: "snapshot", cause: "emptyFollower" };
  }
  const ours = positionOf(log, theirs.index);
  if (ours !== undefined && isSame(ours, theirs)) return { kind: "stream", from: theirs.index + 1 };
  if (ours === undefined && theirs.index < log.last.index) {
    const isJustBefore = log.previousCrcAt(theirs.index + 1) === theirs.crc;
    return isJustBefore ? { kind: "stream", from: theirs.index + 1 } : { kind: "snapshot", cause: "logGone" };
  }
  return { kind: "probe", firstIndex: 0, lastIndex: Math.min(theirs.index, log.last.index) };
}

/** Returns the positions at `probeIndexes`. */
export function probePositions(log: LogView, firstIndex: number, lastIndex: number): LogPosition[] {
  return probeIndexes(log, firstIndex, lastIndex).flatMap((index) => positionOf(log, index) ?? []);
}

/**
 * Returns evenly spaced indexes from `firstIndex` to `lastIndex` inclusive.
 * The range is clamped to the entries that the log holds.
 */
export function probeIndexes(
  log: Pick<LogView, "firstIndex" | "last">,
  firstIndex: number,
  lastIndex: number,
): number[] {
  const high = Math.min(lastIndex, log.last.index);
  const lowest = log.firstIndex <= 1 ? 0 : Math.min(log.firstIndex, log.last.index);
  const low = Math.max(firstIndex, lowest);
  const count = Math.min(MAX_PROBE_POSITIONS, high - low + 1);
  return Array.from({ length: count }, (_, i) =>
    count === 1 ? high : low + Math.floor((i * (high - low)) / (count - 1)),
  );
}

/**
 * What a follower has learned about where its log diverges from the leader's.
 * `common` is the highest position known to be shared.
 */
export interface ProbeBounds {
  readonly common: LogPosition | undefined;
  /** The lowest index at which the two logs are known to differ, or Infinity if no difference is known yet. */
  readonly differentIndex: number;
}

export const UNPROBED: ProbeBounds = { common: undefined, differentIndex: Number.POSITIVE_INFINITY };

export type ProbeStep =
  /** The entries after `position` are not in the leader's log. Truncate them as lost writes, and compare again. */
  | { readonly kind: "cut"; readonly position: Pick<LogPosition, "index"> }
  | { readonly kind: "ask"; readonly firstIndex: number; readonly lastIndex: number; readonly bounds: ProbeBounds }
  | { readonly kind: "snapshot" };

/**
 * Compares sample `positions` of the leader's log with the follower's `log`, to find where the logs diverge.
 * Returns the follower's next step: truncate its log, ask for more positions, or request a snapshot.
 */
export function resolveProbe(log: LogView, bounds: ProbeBounds, positions: readonly LogPosition[]): ProbeStep {
  let { common, differentIndex } = bounds;
  for (const theirs of positions) {
    const ours = positionOf(log, theirs.index);
    // Skip a position that this log no longer holds, because it cannot be compared.
    if (ours === undefined && theirs.index <= log.last.index) continue;
    if (ours !== undefined && isSame(ours, theirs)) {
      if (common === undefined || theirs.index > common.index) common = ours;
    } else if (theirs.index < differentIndex) differentIndex = theirs.index;
  }
  if (common === undefined) {
    // No position matches, so the logs diverge at an entry that is no longer retained, and the follower will need a snapshot.
    // First truncate the entries that are known to differ, which saves them as lost writes.
    // If the leader's log ends before this log's first entry, that means all entries.
    const endsBefore = (positions.at(-1)?.index ?? log.firstIndex) < log.firstIndex;
    const from = endsBefore ? log.firstIndex : differentIndex;
    const isHeld = from >= log.firstIndex && from <= log.last.index;
    return isHeld ? { kind: "cut", position: { index: from - 1 } } : { kind: "snapshot" };
  }
  const hasLearned = common !== bounds.common || differentIndex !== bounds.differentIndex;
  const isFound = differentIndex === Number.POSITIVE_INFINITY || differentIndex <= common.index + 1;
  if (!isFound && !hasLearned && log.isConsistent) return { kind: "snapshot" };
  if (isFound || !hasLearned) return { kind: "cut", position: common };
  return {
    kind: "ask",
    firstIndex: common.index + 1,
    lastIndex: differentIndex - 1,
    bounds: { common, differentIndex },
  };
}

function positionOf(log: LogView, index: number): LogPosition | undefined {
  if (index === 0) return log.firstIndex <= 1 || log.last.index === 0 ? NO_POSITION : undefined;
  return index === log.last.index ? log.last : log.positionAt(index);
}

function isSame(a: LogPosition, b: LogPosition): boolean {
  return a.index === b.index && a.term === b.term && a.crc === b.crc;
}
