/** The routes for one-off operations: hand-overs, failovers, moves, drains, and accepting data loss. */

import {
  changedReplySchema,
  failoverReplySchema,
  failoverRequestSchema,
  handOverReplySchema,
  handOverRequestSchema,
} from "../../../../node/meta/api/leadership-api.ts";
import { cancelReplySchema, moveSlotRequestSchema, movesReplySchema } from "../../../../node/meta/api/moves-api.ts";
import {
  acceptLossRequestSchema,
  drainRequestSchema,
  nodeStepReplySchema,
  retireRequestSchema,
} from "../../../../node/meta/api/node-steps-api.ts";
import {
  prepareRestartReplySchema,
  prepareRestartRequestSchema,
  restartBatchReplySchema,
  restartBatchRequestSchema,
} from "../../../../node/meta/api/restarts-api.ts";
import { answerHandOver, answerNodeFailover, answerSlotFailover } from "../leadership-steps.ts";
import { answerCancel, answerMoveSlot, answerMoves, answerRebalance } from "../move-steps.ts";
import { answerDrain, answerRetire } from "../node-steps.ts";
import { answerPrepareRestart, answerRestartBatch } from "../restart-steps.ts";
import { type Route, route } from "./route.ts";

export const STEP_ROUTES: readonly Route[] = [
  route({
    method: "POST",
    path: "/v1/tables/{name}/accept-loss",
    summary: "Restarts a table's lost slots empty.",
    body: acceptLossRequestSchema,
    reply: changedReplySchema,
    readOnly: "refused",
    run: ({ session, params }, _query, body) => session.acceptLoss(params.name ?? "", body),
  }),
  route({
    method: "POST",
    path: "/v1/nodes/{node}/drain",
    summary:
      "Starts or cancels the drain of a node. A draining node gets no new replicas, and its replicas move to other nodes.",
    body: drainRequestSchema,
    reply: nodeStepReplySchema,
    readOnly: "refused",
    run: (call, _query, body) => answerDrain(call, call.params.node ?? "", body),
  }),
  route({
    method: "POST",
    path: "/v1/nodes/{node}/retire",
    summary: "Permanently removes a node that is drained, empty and stopped.",
    body: retireRequestSchema,
    reply: nodeStepReplySchema,
    readOnly: "refused",
    run: (call, _query, body) => answerRetire(call, call.params.node ?? "", body),
  }),
  route({
    method: "POST",
    path: "/v1/nodes/{node}/hand-over",
    summary: "Evicts a node's leaders. The node leads no slots until it restarts.",
    body: handOverRequestSchema,
    reply: handOverReplySchema,
    readOnly: "refused",
    run: (call, _query, body) => answerHandOver(call, call.params.node ?? "", body),
  }),
  route({
    method: "POST",
    path: "/v1/nodes/{node}/prepare-restart",
    summary:
      "Evicts a node's leaders before its restart. They return if the caller stops polling and the node does not restart.",
    body: prepareRestartRequestSchema,
    reply: prepareRestartReplySchema,
    readOnly: "refused",
    run: (call, _query, body) => answerPrepareRestart(call, call.params.node ?? "", body),
  }),
  route({
    method: "POST",
    path: "/v1/nodes/{node}/restart-batch",
    summary: "Chooses the nodes that may restart together with this one, and evicts the leaders of all of them.",
    body: restartBatchRequestSchema,
    reply: restartBatchReplySchema,
    readOnly: "refused",
    run: (call, _query, body) => answerRestartBatch(call, call.params.node ?? "", body),
  }),
  route({
    method: "POST",
    path: "/v1/nodes/{node}/failover",
    summary: "Followers take over the slots that a node leads.",
    body: failoverRequestSchema,
    reply: failoverReplySchema,
    readOnly: "refused",
    run: (call, _query, body) => answerNodeFailover(call, call.params.node ?? "", body),
  }),
  route({
    method: "POST",
    path: "/v1/tables/{name}/slots/{slot}/failover",
    summary: "A follower takes over one slot.",
    body: failoverRequestSchema,
    reply: failoverReplySchema,
    readOnly: "refused",
    run: (call, _query, body) => answerSlotFailover(call, call.params, body),
  }),
  route({
    method: "POST",
    path: "/v1/tables/{name}/slots/{slot}/move",
    summary: "A replica of a slot, or of a whole table that leads together, begins to move to another node.",
    body: moveSlotRequestSchema,
    reply: changedReplySchema,
    readOnly: "refused",
    run: (call, _query, body) => answerMoveSlot(call, call.params, body),
  }),
  route({
    method: "GET",
    path: "/v1/moves",
    summary: "The moves that run, and those that a rebalance would add.",
    reply: movesReplySchema,
    readOnly: "allowed",
    run: answerMoves,
  }),
  route({
    method: "POST",
    path: "/v1/moves/rebalance",
    summary: "Starts all planned moves, including those that were cancelled or have failed.",
    reply: movesReplySchema,
    readOnly: "refused",
    run: answerRebalance,
  }),
  route({
    method: "POST",
    path: "/v1/moves/cancel",
    summary: "Cancels the running moves. No move starts until a rebalance, a drain or a change of placement.",
    reply: cancelReplySchema,
    readOnly: "refused",
    run: answerCancel,
  }),
];
