/**
 * A consumer group's read counter (`entries-read`) and its lag, by the rules of Redis 8 and Valkey:
 * redis.io/docs/latest/commands/xinfo-groups. Both are unknown where XDEL may have left a gap.
 *
 * Redis 7.0 and log entries below LAG_LEVEL do not count the entries that were removed before the group read them, so
 * their counters stay too low for ever. Such a counter is corrected from the group's position in the stream.
 */

import { type StreamGroup, UNKNOWN_READ } from "./consumer-group.ts";
import type { StreamId } from "./id.ts";
import type { Stream } from "./stream.ts";

/** The feature level from which XREADGROUP stores the counter of Redis 8. */
export const LAG_LEVEL = 3;

/** Moves a group on to the next entry, which has `rank` entries before it. The caller stores the group. */
export function advanceGroup(stream: Stream, group: StreamGroup, { id, rank }: { id: StreamId; rank: number }): void {
  if (isCounterUsable(stream, group)) group.entriesRead = correctCounter(stream, group.entriesRead, rank) + 1n;
  else if (stream.entriesAdded !== 0n) group.entriesRead = estimateCounter(stream, id);
  group.lastId = id;
}

/** The same as 0.2.0 executes it, for log entries below LAG_LEVEL. Replicas would diverge if this changed. */
export function advanceGroupAtLevel2(stream: Stream, group: StreamGroup, { id }: { id: StreamId }): void {
  if (group.entriesRead !== UNKNOWN_READ && !hasGapFrom(stream, id)) group.entriesRead++;
  else if (stream.entriesAdded !== 0n) group.entriesRead = countAddedUpTo(stream, id);
  group.lastId = id;
}

/** What XINFO reports of a group. Undefined means unknown. */
export interface GroupProgress {
  readonly entriesRead: bigint | undefined;
  /** The number of entries that have not been delivered to the group. */
  readonly lag: bigint | undefined;
}

export function progressOf(stream: Stream, group: StreamGroup): GroupProgress {
  const { entriesAdded, length } = stream;
  const isUsable = length > 0 && isCounterUsable(stream, group);
  const counter = isUsable
    ? correctCounter(stream, group.entriesRead, stream.countUpTo(group.lastId))
    : group.entriesRead;
  const entriesRead = counter === UNKNOWN_READ ? undefined : counter;
  if (entriesAdded === 0n || length === 0) return { entriesRead, lag: 0n };
  if (group.lastId < stream.firstId() && !hasGapFrom(stream, 0n)) return { entriesRead, lag: BigInt(length) };
  const read = isUsable ? counter : estimateCounter(stream, group.lastId);
  return { entriesRead, lag: read === UNKNOWN_READ ? undefined : BigInt.asIntN(64, entriesAdded - read) };
}

/**
 * How many entries were ever added up to `id`. That is known at the ends of the stream only, and else UNKNOWN_READ.
 * RESTORE and log entries of level 2 store the result, so a change needs a feature level.
 */
export function countAddedUpTo(stream: Stream, id: StreamId): bigint {
  const { entriesAdded, lastId, length } = stream;
  if (entriesAdded === 0n) return 0n;
  if (id > lastId) return UNKNOWN_READ;
  if (id === lastId || length === 0) return entriesAdded;
  if (hasGapFrom(stream, 0n) || id > stream.firstId()) return UNKNOWN_READ;
  return entriesAdded - BigInt(length) + (id === stream.firstId() ? 1n : 0n);
}

/** Only XSETID can put the largest deleted id after the last id. */
function estimateCounter(stream: Stream, id: StreamId): bigint {
  return id < stream.maxDeletedId ? UNKNOWN_READ : countAddedUpTo(stream, id);
}

/** Whether the group has a counter, and no entry after the group's position can have been trimmed or deleted. */
function isCounterUsable(stream: Stream, { entriesRead, lastId }: StreamGroup): boolean {
  return entriesRead !== UNKNOWN_READ && lastId >= stream.firstId() && !hasGapFrom(stream, lastId);
}

/**
 * Raises a usable counter that is too low for a group that has passed `rank` of the stream's entries. A stream that never
 * lost an entry cannot have caused that, so its counter stays as ENTRIESREAD set it.
 */
function correctCounter({ entriesAdded, length }: Stream, counter: bigint, rank: number): bigint {
  const removedCount = entriesAdded - BigInt(length);
  const exact = removedCount + BigInt(rank);
  return removedCount > 0n && counter < exact ? exact : counter;
}

/** Whether an entry was deleted at or after both `id` and the first entry. */
function hasGapFrom(stream: Stream, id: StreamId): boolean {
  const { maxDeletedId } = stream;
  return maxDeletedId !== 0n && maxDeletedId >= id && stream.length > 0 && maxDeletedId >= stream.firstId();
}
