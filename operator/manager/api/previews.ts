/** Previews of a hand-over and of a drain. Each runs the real operation's pure planners on a state that is never committed. */

import { present } from "../../../node/base/assert.ts";
import { countOf } from "../../../node/base/text/count-of.ts";
import { listSome } from "../../../node/base/text/list-some.ts";
import type { DrainPreview, HandOverPreview } from "../../../node/meta/api/insight-api.ts";
import type { Blocker } from "../../../node/meta/api/moves-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import type { SlotAssignment } from "../../../node/meta/topology/topology.ts";
import { lacksMajority } from "../consensus/core/majorities.ts";
import { type ClusterState, findNode } from "../core/cluster-state.ts";
import { findSlots, leaderNodeOf, type PlacedSlot, slotsLedBy } from "../core/slot-changes.ts";
import { nodeOf, replicaOn } from "../core/together.ts";
import { nameSuccessors, relieveNode } from "../failover/core/hand-overs.ts";
import { drainNode } from "../moves/core/node-steps.ts";
import type { Question } from "./answers.ts";
import { type ApiReply, answer, fault, refuseWhileSettling } from "./api-reply.ts";
import { describeMoves } from "./move-steps.ts";

const MAX_SHOWN_TABLES = 100;
const MAX_SHOWN_SLOTS = 5;
const MAX_BLOCKERS = 20;

export function answerHandOverPreview({ session, state }: Question, idOrName: string): ApiReply {
  const node = findNode(state, idOrName)?.node;
  if (node === undefined) return fault("NotFound", `there is no node ${idOrName}`);
  const refusal = refuseWhileSettling(session);
  if (refusal !== undefined) return refusal;
  const relieved = relieveNode(state, node.id, { isRelieved: true });
  const planned = nameSuccessors(
    relieved,
    { slots: slotsLedBy(relieved, node.id) },
    session.leadership.viewOf(relieved),
  );
  const led = slotsLedBy(planned, node.id);
  const countKept = (slots: typeof led) => slots.filter(({ slot }) => slot.successor === undefined).length;
  const nameOf = (id: NodeId | undefined) => id && state.nodes.get(id)?.node.name;
  const successors = [...Map.groupBy(led, ({ slot }) => nameOf(nodeOf(slot, slot.successor)))].flatMap(
    ([name, slots]) => (name === undefined ? [] : [{ node: name, slots: slots.length }]),
  );
  const tables = [...Map.groupBy(led, ({ table }) => table)].map(([id, slots]) => ({
    table: state.tables.get(id)?.table.name ?? "",
    leads: slots.length,
    kept: countKept(slots),
  }));
  return answer({
    clusterId: state.clusterId,
    epoch: state.epoch,
    node: node.name,
    leads: led.length,
    kept: countKept(led),
    successors: successors.sort((a, b) => b.slots - a.slots),
    tables: tables.sort((a, b) => b.kept - a.kept || b.leads - a.leads).slice(0, MAX_SHOWN_TABLES),
  } satisfies HandOverPreview);
}

export function answerDrainPreview(question: Question, idOrName: string): ApiReply {
  const { session, state } = question;
  const drained = drainNode(state, idOrName, { expectedEpoch: state.epoch, isDraining: true, owner: "preview" });
  if (!drained.ok) return fault(drained.fault.code, drained.fault.message);
  const refusal = refuseWhileSettling(question.session);
  if (refusal !== undefined) return refusal;
  const node = present(findNode(state, idOrName), "the drained node").node;
  const { name } = node;
  const view = session.mover.viewOf(drained.state);
  // A move copies a slot from its leader, so the planner's move cannot begin without one.
  const isStuck = (slot: SlotAssignment) => {
    const leader = leaderNodeOf(slot);
    return leader === undefined || !view.isUp(leader) || lacksMajority(slot, view);
  };
  const { obstacles, ...moves } = describeMoves({ session, state: drained.state }, isStuck);
  const stuck = findSlots(state, (slot) => replicaOn(slot, node.id) !== undefined && isStuck(slot));
  const held = moves.nodes.find((node) => node.name === name);
  const isAboutIt = ({ nodes }: (typeof obstacles)[number]) => Number(nodes.includes(name));
  return answer({
    ...moves,
    node: name,
    replicas: held?.before.replicas ?? 0,
    kept: held?.after.replicas ?? 0,
    obstacles: [...explainStuck(state, stuck, name), ...obstacles]
      .sort((a, b) => isAboutIt(b) - isAboutIt(a))
      .slice(0, MAX_BLOCKERS),
  } satisfies DrainPreview);
}

/** Names, by table, the slots that cannot leave `node` because they have no running leader. */
function explainStuck(state: ClusterState, stuck: readonly PlacedSlot[], node: string): Blocker[] {
  return [...Map.groupBy(stuck, ({ table }) => table)].map(([id, slots]) => {
    const table = present(state.tables.get(id), "a table").table.name;
    const numbers = listSome(
      slots.map(({ index }) => `${index}`),
      { max: MAX_SHOWN_SLOTS },
    );
    const why = slots.every(({ slot }) => slot.replicas.filter(({ id }) => id !== slot.move?.to).length === 1)
      ? `the only copy is on ${node}, which is down: bring it back first`
      : "no leader is there to copy from: `pika status` says what to do";
    const text = `table ${table}: ${countOf(slots.length, "slot")} (${numbers}) cannot move, because ${why}`;
    return { reason: "NodeAway", text, table, nodes: [node] };
  });
}
