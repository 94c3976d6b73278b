/** The routes that nodes and etcd members call: registration, heartbeats, topology, leases, and relayed client commands. */

import { z } from "zod";
import {
  changedReplySchema,
  grantReplySchema,
  grantRequestSchema,
  setChangesRequestSchema,
  steppedDownRequestSchema,
} from "../../../../node/meta/api/leadership-api.ts";
import {
  heartbeatReplySchema,
  heartbeatRequestSchema,
  MAX_POLL_MS,
  registerReplySchema,
  registerRequestSchema,
  reportTopologyReplySchema,
  reportTopologyRequestSchema,
  topologyReplySchema,
} from "../../../../node/meta/api/manager-api.ts";
import { replaceMemberReplySchema, replaceMemberRequestSchema } from "../../../../node/meta/api/members-api.ts";
import { changeUsersReplySchema, changeUsersRequestSchema } from "../../../../node/meta/api/users-api.ts";
import { type ApiReply, answer, fault } from "../api-reply.ts";
import { answerChangeUsers } from "../user-steps.ts";
import { type Call, type Route, route } from "./route.ts";

const topologyQuery = z.object({
  from: z.coerce.number().int().min(0),
  waitMs: z.coerce.number().int().min(0).max(MAX_POLL_MS).default(0),
});

export const MEMBER_ROUTES: readonly Route[] = [
  route({
    method: "POST",
    path: "/v1/nodes/register",
    summary:
      "Registers a starting node with its address and replicas, and assigns new terms to the slots that it leads.",
    body: registerRequestSchema,
    reply: registerReplySchema,
    readOnly: "refused",
    run: ({ session }, _query, body) => session.register(body),
  }),
  route({
    method: "POST",
    path: "/v1/nodes/heartbeat",
    summary: "A node's heartbeat: its state, its unreachable peers, and the lease votes that it withholds.",
    body: heartbeatRequestSchema,
    reply: heartbeatReplySchema,
    readOnly: "refused",
    run: ({ session }, _query, body) => session.heartbeat(body),
  }),
  route({
    method: "POST",
    path: "/v1/topology",
    summary: "A node reports a topology that is newer than the metadata, after a restore from a backup.",
    body: reportTopologyRequestSchema,
    reply: reportTopologyReplySchema,
    readOnly: "refused",
    run: ({ session }, _query, body) => session.takeTopology(body),
  }),
  route({
    method: "GET",
    path: "/v1/topology",
    summary: "Long-polls for topology changes since an epoch.",
    query: topologyQuery,
    reply: topologyReplySchema,
    // The read-only token is refused because the topology contains every password hash.
    readOnly: "refused",
    run: (call, query) => answerTopology(call, query),
  }),
  route({
    method: "POST",
    path: "/v1/etcd/members/{member}/replace",
    summary: "Replaces an etcd member whose volume is empty.",
    body: replaceMemberRequestSchema,
    reply: replaceMemberReplySchema,
    readOnly: "refused",
    run: ({ session, params }, _query, body) => session.members.replace({ name: params.member ?? "", ...body }),
  }),
  route({
    method: "POST",
    path: "/v1/nodes/grant",
    summary: "A node with too few lease votes from its peers asks the manager for a lease.",
    body: grantRequestSchema,
    reply: grantReplySchema,
    readOnly: "refused",
    run: ({ session, state }, _query, body) =>
      answer({ grantMs: session.leadership.grant(session.state ?? state, body) }),
  }),
  route({
    method: "POST",
    path: "/v1/nodes/stepped-down",
    summary: "A node has stopped leading slots whose successors have every entry.",
    body: steppedDownRequestSchema,
    reply: changedReplySchema,
    readOnly: "refused",
    run: async ({ session }, _query, body) => {
      const { clusterId, epoch } = await session.leadership.noteSteppedDown(body);
      return answer({ clusterId, epoch });
    },
  }),
  route({
    method: "POST",
    path: "/v1/nodes/in-sync-sets",
    summary: "A leader asks to drop followers from its slots' in-sync sets, and reports those that may become members.",
    body: setChangesRequestSchema,
    reply: changedReplySchema,
    readOnly: "refused",
    run: async ({ session }, _query, body) => {
      const { clusterId, epoch } = await session.sets.change(body);
      return answer({ clusterId, epoch });
    },
  }),
  route({
    method: "POST",
    path: "/v1/users",
    summary: "A node relays ACL SETUSER or ACL DELUSER. The same id again changes nothing.",
    body: changeUsersRequestSchema,
    reply: changeUsersReplySchema,
    readOnly: "refused",
    run: (call, _query, body) => answerChangeUsers(call, body),
  }),
];

async function answerTopology(call: Call, query: z.infer<typeof topologyQuery>): Promise<ApiReply> {
  const { feed, found } = call.session;
  if (found.isUnknown(query.from)) {
    const newest = feed.current?.epoch ?? 0;
    const text = `the manager, at epoch ${newest}, does not know epoch ${query.from}: its metadata was restored from a backup`;
    return fault("EpochAhead", `${text}; send it that topology`, "from");
  }
  await feed.waitAbove(query.from, query.waitMs, call.signal);
  const reply = feed.since(query.from);
  return reply === undefined ? fault("NoLeader", "this manager is still reading the metadata") : answer(reply);
}
