/** Handles the API calls of `pika verify`, and of the nodes that run its steps (node/meta/api/verify-api.ts). */

import type { VerifyStep } from "../../../node/meta/api/verify-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import { findNode } from "../core/cluster-state.ts";
import type { Question } from "./answers.ts";
import { type ApiReply, answer, fault } from "./api-reply.ts";

type WaitingCall = Question & { readonly signal: AbortSignal };

export async function answerVerifyStep(call: WaitingCall, node: string, step: VerifyStep): Promise<ApiReply> {
  const record = findNode(call.state, node);
  if (record === undefined) return fault("NotFound", `there is no node ${node}`);
  const result = await call.session.verifyRelay.send(record.node.id, step, call.signal);
  return result === undefined ? fault("NodeSilent", "the node did not answer") : answer(result);
}

export async function answerVerifyPoll(call: WaitingCall, node: NodeId): Promise<ApiReply> {
  if (!call.state.nodes.has(node)) return fault("NotFound", `there is no node ${node}`);
  return answer(await call.session.verifyRelay.poll(node, call.signal));
}
