/** The API calls that drain and retire a node. Each applies the change and returns the updated node. */

import type { ErrorReply } from "../../../node/base/auth/error-reply.ts";
import type { DrainRequest, NodeStepReply, RetireRequest } from "../../../node/meta/api/node-steps-api.ts";
import { describeFinding } from "../../diagnosis/finding.ts";
import { findNode } from "../core/cluster-state.ts";
import { judgeCover, listHeirs } from "../failover/core/complete-followers.ts";
import { holdingsOf } from "../moves/core/holdings.ts";
import { drainNode, retireNode } from "../moves/core/node-steps.ts";
import { describeOneNode, type Question } from "./answers.ts";
import { type ApiReply, answer, fault } from "./api-reply.ts";

export async function answerDrain(question: Question, idOrName: string, request: DrainRequest): Promise<ApiReply> {
  return await step(question, idOrName, (state) => drainNode(state, idOrName, request));
}

export async function answerRetire(question: Question, idOrName: string, request: RetireRequest): Promise<ApiReply> {
  const { session } = question;
  const { damage } = request;
  const { observed } = session;
  const copies = damage === undefined ? observed : session.setbacks.withoutDamaged(observed);
  const mayBeAlive: Parameters<typeof retireNode>[2]["mayBeAlive"] = (node) =>
    request.isForced ? session.liveness.mayBeAlive(node) : session.liveness.wasHeardLately(node);
  const node = findNode(question.state, idOrName)?.node;
  const reply = await step(question, idOrName, (state) => {
    const view = session.leadership.viewOf(state);
    const result = retireNode(state, idOrName, {
      request,
      observed: { ...observed, listComplete: (slot) => listHeirs(state, slot, view) },
      copies,
      isCovered: judgeCover(state, { view, isPresent: copies.isAlive }),
      mayBeAlive,
    });
    if (!result.ok || result.state === state || node === undefined) return result;
    // Metadata that are in doubt cannot show that other nodes have this node's writes. A lost volume needs no such proof.
    const mayHaveWrites = state.nodes.get(node.id)?.volume !== "missing" && holdingsOf(state, node.id).length > 0;
    const doubt = mayHaveWrites ? session.doubt.explain(state) : undefined;
    if (doubt === undefined) return result;
    return { ok: false, fault: { code: "HoldsReplicas", message: describeFinding(doubt) } };
  });
  if (damage !== undefined && node !== undefined) {
    const refusal = reply.status === 200 ? {} : { refusal: explainRefusal(reply.body as ErrorReply) };
    session.setbacks.noteDamage(node, { damage, ...refusal, nowMs: question.nowMs });
  }
  return reply;
}

/**
 * Returns the text that tells the user why a damaged node was not retired.
 * The node retries by itself, so the text for a transient refusal does not ask the user to act.
 */
function explainRefusal({ error }: ErrorReply): string {
  const isTransient = error.code === "NodeAlive" || error.code === "EpochChanged";
  return isTransient ? "the manager decides within a few seconds" : error.message;
}

async function step(
  question: Question,
  idOrName: string,
  change: Parameters<Question["session"]["step"]>[0],
): Promise<ApiReply> {
  const known = describeOneNode(question, idOrName);
  const { session } = question;
  const refusal = await session.step(change);
  if (refusal) return fault(refusal.code, refusal.message);
  const state = session.state ?? question.state;
  // Look the node up by id, because a retired node cannot be found by name.
  const node = describeOneNode({ ...question, state }, known?.id ?? idOrName);
  if (node === undefined) return fault("NotFound", `there is no node ${idOrName}`);
  const reply: NodeStepReply = { clusterId: state.clusterId, epoch: state.epoch, node };
  return answer(reply);
}
