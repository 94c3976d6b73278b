/**
 * How far a group has read, counted in entries that were ever added, and how many it still lacks. Neither can be known
 * where XDEL may have left a gap. The rules are those of Redis 7.0: redis.io/docs/latest/commands/xinfo-groups.
 */

import type { Stream } from "./stream.ts";
import { type StreamGroup, UNKNOWN_READ } from "./stream-group.ts";
import type { StreamId } from "./stream-id.ts";

/** Moves a group on to the next entry. The caller stores the group. */
export function advanceGroup(stream: Stream, group: StreamGroup, id: StreamId): void {
  if (isCountExact(stream, group, id)) group.entriesRead++;
  else if (stream.entriesAdded !== 0n) group.entriesRead = countAddedUpTo(stream, id);
  group.lastId = id;
}

/** The entries that were added behind the group's last one, or undefined where that is not known. */
export function lagOf(stream: Stream, group: StreamGroup): bigint | undefined {
  if (stream.entriesAdded === 0n) return 0n;
  const read = isCountExact(stream, group, group.lastId) ? group.entriesRead : countAddedUpTo(stream, group.lastId);
  return read === UNKNOWN_READ ? undefined : BigInt.asIntN(64, stream.entriesAdded - read);
}

/** How many entries were ever added up to `id`. That is known at the ends of the stream only, and else UNKNOWN_READ. */
export function countAddedUpTo(stream: Stream, id: StreamId): bigint {
  const { entriesAdded, lastId, length } = stream;
  if (entriesAdded === 0n) return 0n;
  if (id > lastId) return UNKNOWN_READ;
  if (id === lastId || length === 0) return entriesAdded;
  if (hasGapFrom(stream, 0n) || id > stream.firstId()) return UNKNOWN_READ;
  return entriesAdded - BigInt(length) + (id === stream.firstId() ? 1n : 0n);
}

function isCountExact(stream: Stream, group: StreamGroup, from: StreamId): boolean {
  return group.entriesRead !== UNKNOWN_READ && !hasGapFrom(stream, from);
}

/** Whether an entry was deleted at or behind both `id` and the first entry. */
function hasGapFrom(stream: Stream, id: StreamId): boolean {
  const { maxDeletedId } = stream;
  return maxDeletedId !== 0n && maxDeletedId >= id && stream.length > 0 && maxDeletedId >= stream.firstId();
}
