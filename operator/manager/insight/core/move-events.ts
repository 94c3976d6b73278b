/**
 * Derives the time line's events about moves from the difference between two states of the metadata. Pure.
 * The moves off one node share an event. It stays open while one of them runs, however long that takes.
 */

import { countOf, pluralize } from "../../../../node/base/text/count-of.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import type { SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { joinNames } from "../../../diagnosis/wording.ts";
import type { ClusterState } from "../../core/cluster-state.ts";
import { findSlots } from "../../core/slot-changes.ts";
import { nodeOf } from "../../core/together.ts";
import { holdingsOf } from "../../moves/core/holdings.ts";
import type { EventStep, Tally } from "./event-log.ts";

/**
 * How long an event waits for the node's next move, so that a drain or a rebalance is not split into one event for each batch.
 * The wait is longer while other nodes' moves run, because all nodes take turns.
 */
const PAUSE_MS = { atRest: 10_000, besideOthers: 5 * 60_000 };
const STAGES = ["started", "finished", "rolled back"] as const;

interface MoveChange {
  readonly stage: (typeof STAGES)[number];
  readonly table: string;
  readonly slot: number;
  readonly from: NodeId;
  /** Undefined if the move only removes a replica. */
  readonly to: NodeId | undefined;
}

export function* findMoveEvents(before: ClusterState, after: ClusterState): Iterable<EventStep> {
  const changes = [...listChanges(before, after)];
  if (changes.length === 0) return;
  const moving = findSlots(after, ({ move }) => move !== undefined);
  const sources = new Set(moving.map(({ slot }) => nodeOf(slot, slot.move?.from)));
  const nameOf = (id: NodeId) => (after.nodes.get(id) ?? before.nodes.get(id))?.node.name;
  const pauseMs = sources.size > 0 ? PAUSE_MS.besideOthers : PAUSE_MS.atRest;
  for (const [from, own] of Map.groupBy(changes, (change) => change.from)) {
    const node = nameOf(from);
    const byStage = Map.groupBy(own, ({ stage }) => stage);
    yield {
      kind: "Move",
      node,
      tables: own.map(({ table }) => table),
      counts: Object.fromEntries([...byStage].map(([stage, { length }]) => [stage, length])),
      names: {
        slots: own.map(({ table, slot }) => `${table}/${slot}`),
        targets: own.flatMap(({ to }) => (to && nameOf(to)) ?? []),
      },
      joins: sources.has(from)
        ? { name: "slots", withinMs: Number.POSITIVE_INFINITY }
        : { name: "slots", withinMs: pauseMs, endsAtProblem: true },
      text: (tally) => describeMoves(tally, node ?? "a former node"),
    };
    const isDraining = after.nodes.get(from)?.node.state === "draining";
    if (isDraining && byStage.has("finished") && holdingsOf(after, from).length === 0)
      yield { kind: "Drain", node, text: `${node} is drained` };
  }
}

/** Lists the moves that have started or ended. The moves of a deleted table count as rolled back. */
function* listChanges(before: ClusterState, after: ClusterState): Iterable<MoveChange> {
  for (const [id, oldSlots] of before.assignments) {
    const slots = after.assignments.get(id);
    if (slots === oldSlots) continue;
    const table = before.tables.get(id)?.table.name ?? "";
    for (const [slot, old] of oldSlots.entries()) {
      const now = slots?.[slot];
      if (old.move?.from === now?.move?.from) continue;
      const [ended, started] = [endsOf(old), now && endsOf(now)];
      const hasLeft = now !== undefined && nodeOf(now, old.move?.from) === undefined;
      if (ended) yield { stage: hasLeft ? "finished" : "rolled back", table, slot, ...ended };
      if (started) yield { stage: "started", table, slot, ...started };
    }
  }
}

function endsOf(slot: SlotAssignment): Pick<MoveChange, "from" | "to"> | undefined {
  const from = nodeOf(slot, slot.move?.from);
  return from && { from, to: nodeOf(slot, slot.move?.to) };
}

/** For example, `2 moves started, 1 finished: slots t/3 and t/7 from demo-nodes-0 to demo-nodes-2`. */
function describeMoves({ count, names }: Tally, node: string): string {
  const stages = STAGES.filter((stage) => count(stage) > 0).map(
    (stage, index) => `${index === 0 ? countOf(count(stage), "move") : count(stage)} ${stage}`,
  );
  const [slots, targets] = [names("slots"), names("targets")];
  const route = targets.length === 0 ? `off ${node}` : `from ${node} to ${joinNames(targets)}`;
  return `${stages.join(", ")}: ${pluralize(slots.length, "slot")} ${joinNames(slots)} ${route}`;
}
