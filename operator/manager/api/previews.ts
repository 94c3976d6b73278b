/** Previews of a hand-over and of a drain. Each runs the real operation's pure planners on a state that is never committed. */

import type { DrainPreview, HandOverPreview } from "../../../node/meta/api/insight-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import { findNode } from "../core/cluster-state.ts";
import { slotsLedBy } from "../core/slot-changes.ts";
import { nodeOf } from "../core/together.ts";
import { nameSuccessors, relieveNode } from "../failover/core/hand-overs.ts";
import { drainNode } from "../moves/core/node-steps.ts";
import type { Question } from "./answers.ts";
import { type ApiReply, answer, fault, refuseWhileSettling } from "./api-reply.ts";
import { describeMoves } from "./move-steps.ts";

const MAX_SHOWN_TABLES = 100;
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
  const name = findNode(state, idOrName)?.node.name ?? "";
  const { obstacles, ...moves } = describeMoves({ session, state: drained.state });
  const held = moves.nodes.find((node) => node.name === name);
  const isAboutIt = ({ nodes }: (typeof obstacles)[number]) => Number(nodes.includes(name));
  return answer({
    ...moves,
    node: name,
    replicas: held?.before.replicas ?? 0,
    kept: held?.after.replicas ?? 0,
    obstacles: obstacles.toSorted((a, b) => isAboutIt(b) - isAboutIt(a)).slice(0, MAX_BLOCKERS),
  } satisfies DrainPreview);
}
