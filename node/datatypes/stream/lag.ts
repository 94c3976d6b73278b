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

/** `advanceGroup` as version 0.2.0 implements it, for log entries below LAG_LEVEL. Changing it would make replicas diverge. */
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
 * Returns how many entries were ever added up to `id`. This is known only at the stream's two ends, and is UNKNOWN_READ
 * elsewhere. RESTORE and log entries of level 2 store the result, so a change needs a feature level.
 */
export function countAddedUpTo(stream: Stream, id: StreamId): bigint {
  const { entriesAdded, lastId, length } = stream;
  if (entriesAdded === 0n) return 0n;
  if (id > lastId) return UNKNOWN_READ;
  if (id === lastId || length === 0) return entriesAdded;
  if (hasGapFrom(stream, 0n) || id > stream.firstId()) return UNKNOWN_READ;
  return entriesAdded - BigInt(length) + (id === stream.firstId() ? 1n : 0n);
}

/**
 * Like `countAddedUpTo`, but returns UNKNOWN_READ if a later entry was deleted.
 * For the stream's last id, only XSETID can cause that.
 */
function estimateCounter(stream: Stream, id: StreamId): bigint {
  return id < stream.maxDeletedId ? UNKNOWN_READ : countAddedUpTo(stream, id);
}

/** Whether the group has a counter, and no entry after the group's position can have been trimmed or deleted. */
function isCounterUsable(stream: Stream, { entriesRead, lastId }: StreamGroup): boolean {
  return entriesRead !== UNKNOWN_READ && lastId >= stream.firstId() && !hasGapFrom(stream, lastId);
}

/**
 * Returns a group's read counter, raised to cover all removed entries plus the `rank` remaining entries that the group has read.
 * If the stream never lost an entry, a low counter comes from ENTRIESREAD and is kept.
 */
function correctCounter({ entriesAdded, length }: Stream, counter: bigint, rank: number): bigint {
  const removedCount = entriesAdded - BigInt(length);
  const exact = removedCount + BigInt(rank);
  return removedCount > 0n && counter < exact ? exact : counter;
}

/** Whether XDEL has left a gap at or after `id`. Deletions before the stream's first entry do not count. */
function hasGapFrom(stream: Stream, id: StreamId): boolean {
  const { maxDeletedId } = stream;
  return maxDeletedId !== 0n && maxDeletedId >= id && stream.length > 0 && maxDeletedId >= stream.firstId();
}
