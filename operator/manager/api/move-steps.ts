/** The calls by which people see and steer moves. */

import type { NodeId } from "../../../node/meta/ids.ts";
import type { CancelReply, MoveSlotRequest, MovesReply, ShownMove } from "../../../node/meta/moves-api.ts";
import { FAILOVER_LEVEL } from "../../../node/meta/protocol-version.ts";
import { type ClusterState, findTable, withMoves } from "../core/cluster-state.ts";
import { canBeCancelled, cancelMoves, findMoving, stageOf } from "../core/move-marks.ts";
import { planMoves } from "../core/plan-moves.ts";
import { findSlots } from "../core/slot-changes.ts";
import { nodeOf, wantsTogether } from "../core/together.ts";
import { beginWishedMove } from "../core/wished-move.ts";
import type { Question } from "./answers.ts";
import { type ApiReply, answer, fault } from "./api-reply.ts";

const MAX_SHOWN = 1000;

function refusalOf({ session, state }: Question): ApiReply | undefined {
  const { settlingReason } = session;
  const { featureLevel } = state.settings;
  if (featureLevel >= FAILOVER_LEVEL)
    return settlingReason === undefined ? undefined : fault("ManagerSettling", settlingReason);
  const text = `slots move from feature level ${FAILOVER_LEVEL} on, and the cluster is at ${featureLevel}`;
  return fault("NotSupported", `${text}: upgrade all processes and let it rise (docs/operations/upgrade.md)`);
}

export function answerMoves(question: Question): ApiReply {
  const { mover, state = question.state } = question.session;
  const { summary } = mover;
  if (summary === undefined)
    return refusalOf(question) ?? fault("ManagerSettling", "this manager has not planned any moves yet");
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
  const view = { ...mover.viewOf(state), isShunned: () => false, isPinned: () => false };
  for (const placed of findSlots(state, () => true)) {
    const { slot, index } = placed;
    const bytes = mover.progress.bytesOf(placed);
    for (const { id, node } of slot.replicas) {
      if (id !== slot.move?.to) count(node, "before", [1, bytes]);
      if (id !== slot.move?.from) count(node, "after", [1, bytes]);
    }
    if (slot.move === undefined) continue;
    const [from, to] = [nameOf(nodeOf(slot, slot.move.from)) ?? "", nameOf(nodeOf(slot, slot.move.to))];
    const table = state.tables.get(placed.table)?.table.name ?? "";
    moves.push({
      table,
      slot: index,
      from,
      to,
      bytes,
      copiedBytes: bytes - mover.progress.missingBytesOf(placed, slot.move.to),
      stage: stageOf(slot),
    });
  }
  for (const move of planMoves(state, view).moves) {
    const table = state.tables.get(move.table)?.table.name ?? "";
    for (let slot = move.slot; slot < move.slot + move.slotCount; slot++) {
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
  return answer({
    ...changedOf(state),
    summary,
    count: moves.length,
    bytes: moves.reduce((sum, { to, bytes }) => sum + (to === null ? 0 : bytes), 0),
    moves: moves.slice(0, MAX_SHOWN),
    nodes: [...nodes.values()].sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true })),
  } satisfies MovesReply);
}

export async function answerRebalance(question: Question): Promise<ApiReply> {
  const refusal = refusalOf(question);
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
  const refusal = refusalOf(question);
  if (refusal !== undefined) return refusal;
  const counts = { cancelled: 0, finishing: 0 };
  await session.step((state) => {
    const moving = findMoving(state);
    counts.finishing = moving.filter(({ slot }) => !canBeCancelled(slot)).length;
    counts.cancelled = moving.length - counts.finishing + (session.mover.summary?.pending ?? 0);
    return { ok: true, state: withMoves(cancelMoves(state), { wish: "cancel" }) };
  });
  return answer({ ...changedOf(session.state ?? question.state), ...counts } satisfies CancelReply);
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
  const refusal = refusalOf(question);
  if (refusal !== undefined) return refusal;
  const wish = {
    ...request,
    table: table.id,
    ...(wantsTogether(state, table.id) ? { slot: 0, slotCount: table.slots } : { slot, slotCount: 1 }),
  };
  const refused = await session.step((current) => {
    const result = beginWishedMove(current, wish, session.mover.viewOf(current));
    if (result.ok) session.mover.pin(table.id, wish.slot);
    return result;
  });
  return refused ? fault(refused.code, refused.message) : answer(changedOf(session.state ?? state));
}

function changedOf({ clusterId, epoch }: ClusterState) {
  return { clusterId, epoch };
}
