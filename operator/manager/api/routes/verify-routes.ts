/** The calls of `pika verify`, which the manager relays to the nodes. */

import {
  verifyPollReplySchema,
  verifyPollRequestSchema,
  verifyResultReplySchema,
  verifyResultRequestSchema,
  verifyStateSchema,
  verifyStepSchema,
} from "../../../../node/meta/api/verify-api.ts";
import { answer } from "../api-reply.ts";
import { answerVerifyPoll, answerVerifyStep } from "../verify-steps.ts";
import { type Route, route } from "./route.ts";

export const VERIFY_ROUTES: readonly Route[] = [
  route({
    method: "POST",
    path: "/v1/nodes/{node}/verify",
    summary: "Runs a step of pika verify on a node, and returns the state of its job.",
    body: verifyStepSchema,
    reply: verifyStateSchema,
    readOnly: "refused",
    run: (call, _query, body) => answerVerifyStep(call, call.params.node ?? "", body),
  }),
  route({
    method: "POST",
    path: "/v1/verify/poll",
    summary: "A node long-polls for steps of pika verify.",
    body: verifyPollRequestSchema,
    reply: verifyPollReplySchema,
    readOnly: "refused",
    run: (call, _query, body) => answerVerifyPoll(call, body.nodeId),
  }),
  route({
    method: "POST",
    path: "/v1/verify/result",
    summary: "A node reports the result of a step of pika verify.",
    body: verifyResultRequestSchema,
    reply: verifyResultReplySchema,
    readOnly: "refused",
    run: ({ session }, _query, body) => {
      session.verifyRelay.noteResult(body);
      return answer({});
    },
  }),
];
