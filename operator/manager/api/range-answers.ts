/** Handles the API calls that list a table's ranges and propose split keys for even ranges (node/meta/api/ranges-api.ts). */

import { nextTurn } from "../../../node/base/clock.ts";
import { escapeBytes } from "../../../node/base/text/escape-bytes.ts";
import type { SlotSample } from "../../../node/meta/api/insight-relay.ts";
import {
  DEFAULT_RANGES,
  type ProposalQuery,
  type ProposalReply,
  type RangesReply,
  type ShownRange,
} from "../../../node/meta/api/ranges-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import { layoutOf } from "../../../node/meta/slot.ts";
import type { KeyRange } from "../../../node/meta/tables/key-ranges.ts";
import type { SlotAssignment, TopologyTable } from "../../../node/meta/topology/topology.ts";
import { findTable } from "../core/cluster-state.ts";
import { leaderNodeOf } from "../core/slot-changes.ts";
import { isLed } from "../core/status.ts";
import { measureSlots } from "../insight/core/slot-map.ts";
import { proposeSplitKeys } from "../insight/core/split-proposal.ts";
import { NO_LOAD } from "../tables/table-load-book.ts";
import { type ApiReply, answer } from "./api-reply.ts";
import { askNodes, BUSY, nameOf, noTable, type WaitingCall } from "./insight-answers.ts";

export async function answerRanges(call: WaitingCall, name: string): Promise<ApiReply> {
  const { session } = call;
  const table = findTable(call.state, name)?.table;
  if (table === undefined) return noTable(name);
  if (table.firstKeys === undefined) return answer({ table: name, ranges: [], missing: [] } satisfies RangesReply);
  const leaders = listLeaders(call.state.assignments.get(table.id));
  const survey = await askNodes(call, { kind: "slots", table: table.id }, leaders);
  if (survey === undefined) return BUSY;
  const { state, conditions, answers, missing } = survey;
  const slots = state.assignments.get(table.id) ?? [];
  const loads = session.mover.latestLoadsOf(table.id);
  const { keys, bytes, opsPerSecond } = measureSlots(slots, { observed: session.shown, answers, loads });
  const ranges = listRanges(table).map(({ slot, firstKey, endKey }): ShownRange => {
    const placed = slots[slot];
    const leader = placed && isLed(placed, session.shown) ? leaderNodeOf(placed) : undefined;
    return {
      slot,
      firstKey: escapeBytes(firstKey),
      endKey: endKey === undefined ? null : escapeBytes(endKey),
      leader: leader === undefined || conditions.get(leader) === "down" ? null : nameOf(state, leader),
      keys: keys[slot] ?? null,
      bytes: bytes[slot] ?? 0,
      opsPerSecond: opsPerSecond[slot] ?? 0,
    };
  });
  return answer({ table: name, ranges, missing } satisfies RangesReply);
}

export async function answerProposal(call: WaitingCall, name: string, query: ProposalQuery): Promise<ApiReply> {
  const { session } = call;
  const table = findTable(call.state, name)?.table;
  if (table === undefined) return noTable(name);
  const { keys, bytes } = session.loads().get(table.id) ?? NO_LOAD;
  const question = { kind: "sample", table: table.id, tableKeys: coarsen(keys), tableBytes: coarsen(bytes) } as const;
  const survey = await askNodes(call, question, listLeaders(call.state.assignments.get(table.id)));
  if (survey === undefined) return BUSY;
  const leaders = (survey.state.assignments.get(table.id) ?? []).map(leaderNodeOf);
  const slots: SlotSample[] = [...survey.answers].flatMap(([node, own]) =>
    own.slots.filter(({ slot }) => leaders[slot] === node),
  );
  const loads = session.mover.latestLoadsOf(table.id);
  const answered = new Set(
    [...survey.answers].flatMap(([node, { led }]) => led.filter((slot) => leaders[slot] === node)),
  );
  const unanswered = leaders.flatMap((_, slot) =>
    answered.has(slot) ? [] : [{ slot, bytes: loads?.bytes[slot] ?? 0 }],
  );
  const ranges = listRanges(table);
  const steps = proposeSplitKeys(
    { slots, unanswered, ranges },
    query.count ?? (ranges.length || DEFAULT_RANGES),
    query.by,
  );
  let step = steps.next();
  for (; !step.done; step = steps.next()) await nextTurn();
  return answer({ table: name, ...step.value, missing: survey.missing } satisfies ProposalReply);
}

function listRanges(table: TopologyTable): readonly KeyRange[] {
  return layoutOf(table).ranges?.all ?? [];
}

function listLeaders(slots: readonly SlotAssignment[] = []): NodeId[] {
  return [...new Set(slots.flatMap((slot) => leaderNodeOf(slot) ?? []))];
}

/**
 * Rounds a number down to its three most significant bits. For example, 896 to 1023 all become 896.
 * It is applied to the size of a table, which can change between concurrent API requests.
 * With the rounded size, those requests send identical queries to the nodes, and can share the answers.
 */
function coarsen(figure: number): number {
  const step = 2 ** Math.max(0, Math.floor(Math.log2(figure)) - 2);
  return step * Math.floor(figure / step);
}
