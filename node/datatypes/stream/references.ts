/**
 * Finds the stream entries that consumer groups still refer to, for the deletion policies of Redis 8.2. A group refers to an
 * entry that it has not read yet, or that is pending in it. There is no index of references: each group is asked.
 */

import { lesser } from "../../base/extremes.ts";
import { View } from "../../engine/transaction.ts";
import { visitAhead } from "../lookahead.ts";
import type { Pending, StreamGroup } from "./consumer-group.ts";
import { MAX_ID, readId, type StreamId } from "./id.ts";
import type { Stream } from "./stream.ts";

const entry = new View();

/** The entries at the positions [from, to). */
interface Run {
  readonly from: number;
  readonly to: number;
}

/** The references of a stream's groups to its entries. Valid until a group is created or destroyed, or its `lastId` changes. */
export class StreamReferences {
  readonly #stream: Stream;
  readonly #groups: readonly StreamGroup[];
  /** All groups have read the entries up to this id. */
  readonly #readId: StreamId;

  constructor(stream: Stream) {
    this.#stream = stream;
    this.#groups = [...stream.groups()];
    this.#readId = this.#groups.reduce((least, { lastId }) => lesser(lastId, least), MAX_ID);
  }

  has(id: StreamId): boolean {
    return id > this.#readId || this.#groups.some((group) => group.findPending(id) !== undefined);
  }

  /** Reads the pages that `has` and `drop` need. */
  readToDrop(id: StreamId): void {
    for (const group of this.#groups) group.readToChange(id);
  }

  /** Removes the id from the pending entries of all groups. */
  drop(id: StreamId): void {
    for (const group of this.#groups) {
      const pending = group.findPending(id);
      if (pending !== undefined) group.deletePending(pending);
    }
  }

  /** Removes the oldest `count` entries from all groups' pending lists. As in Redis, pending ids of already deleted entries stay. */
  dropOldest(count: number): void {
    if (count === 0) return;
    const { entries } = this.#stream;
    const [first, last] = [entries.idAt(0), entries.idAt(count - 1)];
    for (const group of this.#groups) {
      const oldest: Pending[] = [];
      for (const pending of group.pending(first)) {
        if (pending.id > last) break;
        oldest.push(pending);
      }
      const lookUp = ({ id }: Pending) => {
        entries.missAlso(id);
        group.readToChange(id);
      };
      visitAhead(oldest, { tx: entries.tree.tx, lookUp }, (pending) => {
        if (entries.find(pending.id, entry)) group.deletePending(pending);
      });
    }
  }

  /**
   * Removes entries that every consumer group has read and acknowledged, oldest first. Returns how many it removed.
   * It considers only the stream's first `amongCount` entries, and removes at most `maxCount`.
   */
  trimFree(maxCount: number, amongCount: number): number {
    if (maxCount === 0) return 0;
    const runs = this.#findFreeRuns(maxCount, Math.min(amongCount, this.#stream.countUpTo(this.#readId)));
    // Remove the last run first, so that the positions of the earlier runs stay valid.
    for (const { from, to } of runs.toReversed()) this.#stream.trimRange(from, to);
    return runs.reduce((sum, { from, to }) => sum + to - from, 0);
  }

  /**
   * Returns the ranges of entries, before position `end`, that are not pending in any group.
   * They total at most `maxCount` entries.
   * The cost grows with the number of pending entries that are skipped, and not with the length of the ranges.
   */
  #findFreeRuns(maxCount: number, end: number): Run[] {
    const { entries } = this.#stream;
    const { cursor } = entries;
    const runs: Run[] = [];
    const pendingIds = mergePendingIds(this.#groups, entries.idAt(0));
    let pendingId = pendingIds.next().value;
    let leftCount = maxCount;
    entries.seek(0);
    for (let from = 0; from < end && leftCount > 0;) {
      const id = readId(cursor.key.buf, cursor.key.start);
      while (pendingId !== undefined && pendingId < id) pendingId = pendingIds.next().value;
      if (pendingId === id) {
        from++;
        cursor.next();
        continue;
      }
      const to = Math.min(end, from + leftCount, pendingId === undefined ? end : entries.countBelow(pendingId));
      runs.push({ from, to });
      leftCount -= to - from;
      from = to;
      entries.seek(to);
    }
    return runs;
  }
}

/** Yields the pending ids of all groups from `first` on, in ascending order, each once. */
function* mergePendingIds(groups: readonly StreamGroup[], first: StreamId): Generator<StreamId, undefined> {
  const walks = groups.map((group) => group.pending(first));
  const heads: (Pending | undefined)[] = walks.map((walk) => walk.next().value);
  for (;;) {
    let least: StreamId | undefined;
    for (const head of heads) if (head !== undefined && (least === undefined || head.id < least)) least = head.id;
    if (least === undefined) return;
    yield least;
    for (const [i, walk] of walks.entries()) if (heads[i]?.id === least) heads[i] = walk.next().value;
  }
}
