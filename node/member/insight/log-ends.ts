/**
 * Lists the last log position of each slot that this node serves, for a named backup.
 *
 * Invariants
 * 1. Only a serving leader answers. It holds the lease, so its log has every acknowledged write of the slot.
 * 2. All positions are read without yielding, so they include either all entries of a transaction or none.
 * 3. A consistent or synchronous table reports only committed positions, so a new leader cannot discard the entries.
 */

import type { AnswerOf } from "../../meta/api/insight-relay.ts";
import type { TableId } from "../../meta/ids.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import type { Shards } from "../../shard/shards.ts";

export function listLogEnds(replicas: Iterable<ReplicaLog>, tables: readonly TableId[]): AnswerOf<"positions"> {
  const wanted = new Set(tables);
  const slots: AnswerOf<"positions">["slots"] = [];
  for (const log of replicas) {
    if (!wanted.has(log.table) || !log.isServing || !log.isFinalIndexKnown) continue;
    const index = Math.min(log.finalIndex, log.last.index);
    const term = log.termAt(index);
    if (term !== undefined) slots.push([log.table, log.slot, term, index, Math.floor(log.nowMs)]);
  }
  return { kind: "positions", slots };
}

/**
 * Lowers each position's index to exclude trailing housekeeping entries: no-ops, removals of expired fields, and evictions.
 * The position keeps its term, so an archive reaches it only if the archiver has followed the current leader.
 * An index is never lowered to 0, which would mean an empty slot.
 */
export function skipHousekeeping(ends: AnswerOf<"positions">, shards: Shards): AnswerOf<"positions"> {
  const slots: AnswerOf<"positions">["slots"] = [];
  for (const [table, slot, term, index, nowMs] of ends.slots) {
    const lowered = shards.find(table, slot)?.housekeeping.skipBack(term, index) ?? index;
    slots.push([table, slot, term, index === 0 ? 0 : Math.max(1, lowered), nowMs]);
  }
  return { kind: "positions", slots };
}
