/**
 * The routes for monitoring the cluster, and those by which nodes answer the manager's monitoring queries.
 * None changes the cluster.
 */

import {
  drainPreviewSchema,
  eventsQuerySchema,
  eventsReplySchema,
  handOverPreviewSchema,
  keysReplySchema,
  liveReplySchema,
  logEndsReplySchema,
  slotsReplySchema,
  slowCommandsReplySchema,
} from "../../../../node/meta/api/insight-api.ts";
import {
  insightAnswerReplySchema,
  insightAnswerRequestSchema,
  insightPollReplySchema,
  insightPollRequestSchema,
} from "../../../../node/meta/api/insight-relay.ts";
import { cancelReplySchema } from "../../../../node/meta/api/moves-api.ts";
import { proposalQuerySchema, proposalReplySchema, rangesReplySchema } from "../../../../node/meta/api/ranges-api.ts";
import { usersReplySchema } from "../../../../node/meta/api/users-api.ts";
import { answer } from "../api-reply.ts";
import {
  answerEvents,
  answerInsightPoll,
  answerKeys,
  answerLive,
  answerLogEnds,
  answerSlots,
  answerSlowCommands,
} from "../insight-answers.ts";
import { answerCancelPreview } from "../move-steps.ts";
import { answerDrainPreview, answerHandOverPreview } from "../previews.ts";
import { answerProposal, answerRanges } from "../range-answers.ts";
import { redactSlowCommands } from "../read-only.ts";
import { answerUsers } from "../user-steps.ts";
import { type Route, route } from "./route.ts";

export const INSIGHT_ROUTES: readonly Route[] = [
  route({
    method: "GET",
    path: "/v1/live",
    summary: "Traffic by node and by table over the last second or two, and which nodes are down.",
    reply: liveReplySchema,
    readOnly: "allowed",
    run: answerLive,
  }),
  route({
    method: "GET",
    path: "/v1/tables/{name}/slots",
    summary: "A table's slots: replicas by node and role, sizes, load, lag and moves.",
    reply: slotsReplySchema,
    readOnly: "allowed",
    run: (call) => answerSlots(call, call.params.name ?? ""),
  }),
  route({
    method: "GET",
    path: "/v1/tables/{name}/log-ends",
    summary: "The last log entry of each slot of a table, as its leader reports it now.",
    reply: logEndsReplySchema,
    readOnly: "allowed",
    run: (call) => answerLogEnds(call, call.params.name ?? ""),
  }),
  route({
    method: "GET",
    path: "/v1/tables/{name}/keys",
    summary: "A table's hottest and largest keys, found by sampling.",
    reply: keysReplySchema,
    // The read-only token is refused because the reply contains key names, which can be secrets such as session ids.
    readOnly: "refused",
    run: (call) => answerKeys(call, call.params.name ?? ""),
  }),
  route({
    method: "GET",
    path: "/v1/tables/{name}/slow-commands",
    summary: "The latest slow commands of a table, from all nodes.",
    reply: slowCommandsReplySchema,
    readOnly: redactSlowCommands,
    run: (call) => answerSlowCommands(call, call.params.name ?? ""),
  }),
  route({
    method: "GET",
    path: "/v1/tables/{name}/users",
    summary: "A table's users with their rules, without passwords.",
    reply: usersReplySchema,
    readOnly: "allowed",
    run: (call) => answerUsers(call, call.params.name ?? ""),
  }),
  route({
    method: "GET",
    path: "/v1/tables/{name}/ranges",
    summary: "A table's ranges in the order of their keys, each with its leader, keys, bytes and load.",
    reply: rangesReplySchema,
    readOnly: "allowed",
    run: (call) => answerRanges(call, call.params.name ?? ""),
  }),
  route({
    method: "GET",
    path: "/v1/tables/{name}/split-keys",
    summary: "Split keys that would divide a table evenly, found by sampling. It changes nothing.",
    query: proposalQuerySchema,
    reply: proposalReplySchema,
    // The read-only token is refused because the proposed split keys reveal key names.
    readOnly: "refused",
    run: (call, query) => answerProposal(call, call.params.name ?? "", query),
  }),
  route({
    method: "GET",
    path: "/v1/events",
    summary: "The time line: failovers, elections, hand-overs, moves, nodes and backups.",
    query: eventsQuerySchema,
    reply: eventsReplySchema,
    readOnly: "allowed",
    run: (call, query) => answerEvents(call, query),
  }),
  route({
    method: "GET",
    path: "/v1/nodes/{node}/hand-over/preview",
    summary: "Which nodes would take a node's leaders. It changes nothing.",
    reply: handOverPreviewSchema,
    readOnly: "allowed",
    run: (call) => answerHandOverPreview(call, call.params.node ?? ""),
  }),
  route({
    method: "GET",
    path: "/v1/nodes/{node}/drain/preview",
    summary: "The moves that there would be if a node were draining. It changes nothing.",
    reply: drainPreviewSchema,
    readOnly: "allowed",
    run: (call) => answerDrainPreview(call, call.params.node ?? ""),
  }),
  route({
    method: "GET",
    path: "/v1/moves/cancel/preview",
    summary: "How many moves a cancellation would stop. It changes nothing.",
    reply: cancelReplySchema,
    readOnly: "allowed",
    run: answerCancelPreview,
  }),
  route({
    method: "POST",
    path: "/v1/insight/poll",
    summary: "A node long-polls for questions while somebody watches the cluster.",
    body: insightPollRequestSchema,
    reply: insightPollReplySchema,
    readOnly: "refused",
    run: (call, _query, body) => answerInsightPoll(call, body.nodeId),
  }),
  route({
    method: "POST",
    path: "/v1/insight/answer",
    summary: "A node answers such a question.",
    body: insightAnswerRequestSchema,
    reply: insightAnswerReplySchema,
    readOnly: "refused",
    run: ({ session }, _query, body) => {
      session.insight.relay.noteAnswer(body);
      return answer({});
    },
  }),
];
