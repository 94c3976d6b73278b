/** Starts a move that a user has requested. Pure. It refuses a move that the planner would have to reverse. */

import type { MoveSlotRequest } from "../../../../node/meta/api/moves-api.ts";
import type { ClusterState } from "../../core/cluster-state.ts";
import { colocationCost, locate, SHARED_MACHINE_COST } from "../../core/locations.ts";
import { diskBytesOf } from "../../core/room-ledger.ts";
import { isAllowed } from "../../core/table-nodes.ts";
import { nodeOf, replicaOn } from "../../core/together.ts";
import type { FailoverView } from "../../failover/core/failover.ts";
import type { MoveView } from "./move-layout.ts";
import { beginMoves, slotsOf } from "./move-marks.ts";
import { mayBegin } from "./move-starts.ts";
import { epochFault, refuse, type StepResult } from "./node-steps.ts";
import { explainRoom } from "./plan-moves.ts";
import type { PlannedMove } from "./table-balance.ts";

export function beginRequestedMove(
  state: ClusterState,
  request: MoveSlotRequest & Pick<PlannedMove, "table" | "slot" | "slotCount">,
  view: FailoverView & MoveView,
): StepResult {
  const [from, to] = [state.nodes.get(request.from)?.node, state.nodes.get(request.to)?.node];
  const record = state.tables.get(request.table);
  if (record === undefined) return refuse("NotFound", "the table was deleted");
  if (from === undefined || to === undefined)
    return refuse("NotFound", `there is no node ${from ? request.to : request.from}`);
  const bytes =
    view
      .loadsOf(request.table)
      ?.bytes.subarray(request.slot, request.slot + request.slotCount)
      .reduce((a, b) => a + b, 0) ?? 0;
  const move = { ...request, bytes, isNeeded: false };
  const diskBytes = diskBytesOf(view.loadsOf(request.table), request.slot, request.slotCount);
  const slots = slotsOf(state, move).map(({ slot }) => slot);
  // Succeed if the same move is already running, because the caller may be retrying after a lost reply.
  if (slots.every((slot) => nodeOf(slot, slot.move?.from) === from.id && nodeOf(slot, slot.move?.to) === to.id))
    return { ok: true, state };
  const staying = slots[0]?.replicas.flatMap(({ node }) => (node === from.id ? [] : (state.nodes.get(node) ?? [])));
  const others = staying?.map(({ node }) => locate(state, node)) ?? [];
  const target = locate(state, to);
  const [before, after] = [colocationCost(locate(state, from), others), colocationCost(target, others)];
  const isMachine = Math.floor(after / SHARED_MACHINE_COST) > Math.floor(before / SHARED_MACHINE_COST);
  const [kind, name] = isMachine ? ["machine", target.machine] : ["zone", target.zone];
  const faults: readonly (readonly [isSo: boolean, text: string])[] = [
    [slots.some((slot) => slot.move), "it is moving already: wait for that, or run `pika cancel`"],
    [slots.some((slot) => !replicaOn(slot, from.id)), `${from.name} has no replica of it`],
    [
      slots.some((slot) => replicaOn(slot, to.id)),
      `${to.name} has a replica already: \`pika failover\` with --to lets that one lead`,
    ],
    [to.state !== "active", `${to.name} is ${to.state}: choose another node`],
    [!isAllowed(record, to), `the table's placement does not allow ${to.name}: change that, or choose another node`],
    [!view.isUp(to.id), `${to.name} is down: start it, or choose another node`],
    [after > before, `${kind} ${name} has a replica already: move that one, or choose another ${kind}`],
    [
      diskBytes >= view.roomOf(to.id),
      `${explainRoom(to.name, view.roomOf(to.id), diskBytes)}: enlarge its volume, or choose another node`,
    ],
    [
      slots.some((slot) => !mayBegin(slot, move, view)),
      "its leader is down or changing: try again when it has a leader",
    ],
  ];
  const text = faults.find(([isSo]) => isSo)?.[1];
  const what =
    request.slotCount > 1
      ? `table ${record.table.name}, whose slots lead together,`
      : `slot ${record.table.name}/${request.slot}`;
  if (text !== undefined) return refuse("MoveRefused", `${what} cannot move: ${text}`);
  return epochFault(state, request.expectedEpoch) ?? { ok: true, state: beginMoves(state, [move]) };
}
