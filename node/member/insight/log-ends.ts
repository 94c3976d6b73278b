/**
 * Lists the last log position of each slot that this node serves, for a named backup.
 *
 * Invariants
 * 1. Only a serving leader answers. It holds the lease, so no other node has acknowledged a write that it lacks.
 * 2. All slots are read in one go, so a transaction is before all positions or after all of them.
 * 3. A position in a consistent table is committed, so no election can void it.
 */

import type { AnswerOf } from "../../meta/api/insight-relay.ts";
import type { TableId } from "../../meta/ids.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import type { Shards } from "../../shard/shards.ts";

export function listLogEnds(replicas: Iterable<ReplicaLog>, tables: readonly TableId[]): AnswerOf<"positions"> {
  const wanted = new Set(tables);
  const slots: AnswerOf<"positions">["slots"] = [];
  for (const log of replicas) {
    if (!wanted.has(log.table) || !log.isServing) continue;
    const end = log.commitIndex >= log.last.index ? log.last : log.positionAt(log.commitIndex);
    if (end !== undefined) slots.push([log.table, log.slot, end.term, end.index, Math.floor(log.nowMs)]);
  }
  return { kind: "positions", slots };
}

/**
 * Moves each position back over the housekeeping entries at the end of its log: no-ops, removals of expired fields, and
 * evictions.
 * The term is unchanged, so only an archive that has followed this leader reaches the position.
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
