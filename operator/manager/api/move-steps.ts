/** The API calls that list, start and cancel replica moves. */

import { present } from "../../../node/base/assert.ts";
import type { CancelReply, MoveSlotRequest, MovesReply, ShownMove } from "../../../node/meta/api/moves-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import type { SlotAssignment } from "../../../node/meta/topology/topology.ts";
import { type ClusterState, findTable, withMoves } from "../core/cluster-state.ts";
import { findSlots, type PlacedSlot } from "../core/slot-changes.ts";
import { nodeOf, wantsTogether } from "../core/together.ts";
import { canBeCancelled, cancelMoves, findMoving, stageOf } from "../moves/core/move-marks.ts";
import { type MovePlan, planMoves } from "../moves/core/plan-moves.ts";
import { beginRequestedMove } from "../moves/core/requested-move.ts";
import type { Question } from "./answers.ts";
import { type ApiReply, answer, fault, refuseWhileSettling } from "./api-reply.ts";

const MAX_SHOWN = 1000;

export function answerMoves(question: Question): ApiReply {
  const { mover, state = question.state } = question.session;
  const { summary } = mover;
  if (summary === undefined)
    return (
      refuseWhileSettling(question.session) ?? fault("ManagerSettling", "this manager has not planned any moves yet")
    );
  const { obstacles: _, ...moves } = describeMoves({ session: question.session, state });
  return answer({ ...moves, summary } satisfies MovesReply);
}

/** Describes the running moves of the given slots, up to `MAX_SHOWN`. */
export function listRunningMoves(
  question: Pick<Question, "session" | "state">,
  moving: readonly PlacedSlot[],
): ShownMove[] {
  return moving.slice(0, MAX_SHOWN).map((placed) => describeRunningMove(question, placed));
}

function describeRunningMove({ session, state }: Pick<Question, "session" | "state">, placed: PlacedSlot): ShownMove {
  const { progress } = session.mover;
  const { slot, index } = placed;
  const nameOf = (node: NodeId | undefined) => node && state.nodes.get(node)?.node.name;
  const bytes = progress.bytesOf(placed);
  return {
    table: state.tables.get(placed.table)?.table.name ?? "",
    slot: index,
    from: nameOf(nodeOf(slot, slot.move?.from)) ?? "",
    to: nameOf(nodeOf(slot, slot.move?.to)) ?? null,
    bytes,
    copiedBytes: bytes - progress.missingBytesOf(placed, slot.move?.to),
    stage: stageOf(slot),
  };
}

/**
 * The running moves, the moves that a rebalance would add, and their blockers.
 * @param isStuck selects slots whose moves are left out, so that their replicas count as staying.
 */
export function describeMoves(
  question: Pick<Question, "session" | "state">,
  isStuck: (slot: SlotAssignment) => boolean = () => false,
): Omit<MovesReply, "summary"> & Pick<MovePlan, "obstacles"> {
  const { state } = question;
  const { mover } = question.session;
  const nameOf = (node: NodeId | undefined) => (node && state.nodes.get(node)?.node.name) ?? null;
  const members = [...state.nodes.values()].filter(({ node }) => node.state !== "retired");
  const nodes = new Map(
    members.map(({ node }) => [
      node.id,
      { name: node.name, before: { replicas: 0, bytes: 0 }, after: { replicas: 0, bytes: 0 } },
    ]),
  );
  const count = (
    node: NodeId | undefined,
    when: "before" | "after",
    [replicas, bytes]: readonly [number, number],
  ): void => {
    const held = node && nodes.get(node)?.[when];
    if (held) Object.assign(held, { replicas: held.replicas + replicas, bytes: held.bytes + bytes });
  };
  const moves: ShownMove[] = [];
  const view = { ...mover.viewOf(state), isExcludedTarget: () => false, isPinned: () => false };
  for (const placed of findSlots(state, () => true)) {
    const { slot } = placed;
    const bytes = mover.progress.bytesOf(placed);
    const isMoving = slot.move !== undefined && !isStuck(slot);
    for (const { id, node } of slot.replicas) {
      if (id !== slot.move?.to) count(node, "before", [1, bytes]);
      if (id !== (isMoving ? slot.move?.from : slot.move?.to)) count(node, "after", [1, bytes]);
    }
    if (isMoving) moves.push(describeRunningMove(question, placed));
  }
  const { moves: planned, obstacles } = planMoves(state, view);
  for (const move of planned) {
    const table = state.tables.get(move.table)?.table.name ?? "";
    for (let slot = move.slot; slot < move.slot + move.slotCount; slot++) {
      if (isStuck(present(state.assignments.get(move.table)?.[slot], "a slot"))) continue;
      const bytes = view.loadsOf(move.table)?.bytes[slot] ?? 0;
      count(move.from, "after", [-1, -bytes]);
      count(move.to, "after", [1, bytes]);
      moves.push({
        table,
        slot,
        from: nameOf(move.from) ?? "",
        to: nameOf(move.to),
        bytes,
        copiedBytes: 0,
        stage: "planned",
      });
    }
  }
  return {
    ...changedOf(state),
    obstacles,
    count: moves.length,
    bytes: moves.reduce((sum, { to, bytes }) => sum + (to === null ? 0 : bytes), 0),
    moves: moves.slice(0, MAX_SHOWN),
    nodes: [...nodes.values()].sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true })),
  };
}

export async function answerRebalance(question: Question): Promise<ApiReply> {
  const refusal = refuseWhileSettling(question.session);
  if (refusal !== undefined) return refusal;
  question.session.mover.forget();
  await question.session.step((state) => ({
    ok: true,
    state: withMoves(state, { wish: "rebalance", stale: undefined }),
  }));
  return answerMoves(question);
}

export async function answerCancel(question: Question): Promise<ApiReply> {
  const { session } = question;
  const refusal = refuseWhileSettling(question.session);
  if (refusal !== undefined) return refusal;
  let counts = { cancelled: 0, finishing: 0 };
  await session.step((state) => {
    counts = countCancelled({ session, state });
    return { ok: true, state: withMoves(cancelMoves(state), { wish: "cancel" }) };
  });
  return answer({ ...changedOf(session.state ?? question.state), ...counts } satisfies CancelReply);
}

export function answerCancelPreview(question: Question): ApiReply {
  return (
    refuseWhileSettling(question.session) ??
    answer({ ...changedOf(question.state), ...countCancelled(question) } satisfies CancelReply)
  );
}

function countCancelled({
  session,
  state,
}: Pick<Question, "session" | "state">): Pick<CancelReply, "cancelled" | "finishing"> {
  const moving = findMoving(state);
  const finishing = moving.filter(({ slot }) => !canBeCancelled(slot)).length;
  return { cancelled: moving.length - finishing + (session.mover.summary?.pending ?? 0), finishing };
}

export async function answerMoveSlot(
  question: Question,
  { name = "", slot: text = "" }: Readonly<Record<string, string>>,
  request: MoveSlotRequest,
): Promise<ApiReply> {
  const { session, state } = question;
  const table = findTable(state, name)?.table;
  if (table === undefined) return fault("NotFound", `there is no table ${name}`);
  const slot = /^\d+$/.test(text) ? Number(text) : -1;
  if (state.assignments.get(table.id)?.[slot] === undefined) {
    return fault("NotFound", `table ${name} has no placed slot ${text}: its slots are 0 to ${table.slots - 1}`);
  }
  const refusal = refuseWhileSettling(question.session);
  if (refusal !== undefined) return refusal;
  const wanted = {
    ...request,
    table: table.id,
    ...(wantsTogether(state, table.id) ? { slot: 0, slotCount: table.slots } : { slot, slotCount: 1 }),
  };
  const refused = await session.step((current) => {
    const result = beginRequestedMove(current, wanted, session.mover.viewOf(current));
    if (result.ok) session.mover.pin(table.id, wanted.slot);
    return result;
  });
  return refused ? fault(refused.code, refused.message) : answer(changedOf(session.state ?? state));
}

function changedOf({ clusterId, epoch }: ClusterState) {
  return { clusterId, epoch };
}
