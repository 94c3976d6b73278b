/**
 * Computes a consumer group's read counter (`entries-read`) and its lag, by the rules of Redis 8 and Valkey:
 * redis.io/docs/latest/commands/xinfo-groups. Both can be unknown after XDEL has left a gap in the stream.
 *
 * Redis 7.0, and log entries without the replay rule `streamLag`, do not count entries that were removed unread.
 * A counter that was stored that way would stay too low for ever, so it is corrected from the group's position.
 */

import { type StreamGroup, UNKNOWN_READ } from "./consumer-group.ts";
import type { StreamId } from "./id.ts";
import type { Stream } from "./stream.ts";

/**
 * Records that the group has read its next entry, `id`, which is at position `rank` in the stream.
 * Updates `lastId` and `entriesRead`. The caller must then `store` the group.
 */
export function advanceGroup(stream: Stream, group: StreamGroup, { id, rank }: { id: StreamId; rank: number }): void {
  if (isCounterUsable(stream, group)) group.entriesRead = correctCounter(stream, group.entriesRead, rank) + 1n;
  else if (stream.entriesAdded !== 0n) group.entriesRead = estimateCounter(stream, id);
  group.lastId = id;
}

/** `advanceGroup` for log entries without the replay rule `streamLag`. Changing it would make replicas diverge. */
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
 * Returns how many entries were ever added up to `id`, or UNKNOWN_READ.
 * The count can be derived only for an id at the start or the end of the stream.
 * Changing this function needs a new feature level, because RESTORE and writes at feature level 2 store its result.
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
 * Returns the `entries-read` of a group that has read up to `id`, or UNKNOWN_READ if it cannot be derived.
 * Unlike `countAddedUpTo`, it always gives up if `maxDeletedId` is above `id`. After XSETID, that can hold even for the last id.
 */
function estimateCounter(stream: Stream, id: StreamId): bigint {
  return id < stream.maxDeletedId ? UNKNOWN_READ : countAddedUpTo(stream, id);
}

/**
 * Whether the group's `entriesRead` can be trusted. It must be known, and no entry that the group has yet to read may have been
 * trimmed or deleted.
 */
function isCounterUsable(stream: Stream, { entriesRead, lastId }: StreamGroup): boolean {
  return entriesRead !== UNKNOWN_READ && lastId >= stream.firstId() && !hasGapFrom(stream, lastId);
}

/**
 * Returns a group's `entries-read` counter, corrected if it is too low.
 * The group has passed all removed entries and `rank` entries that still exist, so the counter is raised to that sum.
 * If no entry was ever removed, a low counter was set by the user with ENTRIESREAD, and is left unchanged.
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
