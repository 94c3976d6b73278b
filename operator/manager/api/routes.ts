/**
 * The API as one table: method, path, schemas, and what answers. The server, the OpenAPI document and the tests read
 * it; a call that is not in it is 404.
 */

import { z } from "zod";
import { decodeWith } from "../../../node/base/decode.ts";
import {
  backupReportReplySchema,
  backupReportSchema,
  backupRequestSchema,
  holdBackupsRequestSchema,
  namedBackupSchema,
  namedBackupsReplySchema,
  restoreStepReplySchema,
  restoreStepSchema,
} from "../../../node/meta/backup-api.ts";
import {
  drainPreviewSchema,
  eventsQuerySchema,
  eventsReplySchema,
  handOverPreviewSchema,
  keysReplySchema,
  liveReplySchema,
  slotsReplySchema,
  slowCommandsReplySchema,
} from "../../../node/meta/insight-api.ts";
import {
  insightAnswerReplySchema,
  insightAnswerRequestSchema,
  insightPollReplySchema,
  insightPollRequestSchema,
} from "../../../node/meta/insight-relay.ts";
import {
  changedReplySchema,
  failoverReplySchema,
  failoverRequestSchema,
  grantReplySchema,
  grantRequestSchema,
  handOverReplySchema,
  handOverRequestSchema,
  steppedDownRequestSchema,
} from "../../../node/meta/leadership-api.ts";
import {
  acceptLossRequestSchema,
  clusterReplySchema,
  deleteTableRequestSchema,
  drainRequestSchema,
  heartbeatReplySchema,
  heartbeatRequestSchema,
  MAX_POLL_MS,
  nodeReplySchema,
  nodeStepReplySchema,
  putClusterRequestSchema,
  putTableRequestSchema,
  registerReplySchema,
  registerRequestSchema,
  replaceMemberReplySchema,
  replaceMemberRequestSchema,
  restartSafetyReplySchema,
  retireRequestSchema,
  statusReplySchema,
  tableReplySchema,
  tellTopologyReplySchema,
  tellTopologyRequestSchema,
  topologyReplySchema,
} from "../../../node/meta/manager-api.ts";
import { cancelReplySchema, moveSlotRequestSchema, movesReplySchema } from "../../../node/meta/moves-api.ts";
import { tableNameSchema } from "../../../node/meta/schemas.ts";
import { changeUsersReplySchema, changeUsersRequestSchema } from "../../../node/meta/users-api.ts";
import {
  verifyPollReplySchema,
  verifyPollRequestSchema,
  verifyResultReplySchema,
  verifyResultRequestSchema,
  verifyStateSchema,
  verifyStepSchema,
} from "../../../node/meta/verify-api.ts";
import {
  answerCluster,
  answerNode,
  answerNodes,
  answerRestartSafety,
  answerStatus,
  answerTable,
  answerTables,
  type Question,
} from "./answers.ts";
import { type ApiReply, answer, fault } from "./api-reply.ts";
import { answerBackupReport, answerBackups, answerCreateBackup, answerHoldBackups } from "./backup-steps.ts";
import {
  answerEvents,
  answerInsightPoll,
  answerKeys,
  answerLive,
  answerSlots,
  answerSlowCommands,
} from "./insight-answers.ts";
import { answerHandOver, answerNodeFailover, answerSlotFailover } from "./leadership-steps.ts";
import { answerCancel, answerCancelPreview, answerMoveSlot, answerMoves, answerRebalance } from "./move-steps.ts";
import { answerDrain, answerRetire } from "./node-steps.ts";
import { answerDrainPreview, answerHandOverPreview } from "./previews.ts";
import { answerRestoreStep } from "./restore-steps.ts";
import { answerChangeUsers } from "./user-steps.ts";
import { answerVerifyPoll, answerVerifyStep } from "./verify-steps.ts";

/** One call, checked: the path's parameters and the decoded query and body. */
export interface Call extends Question {
  readonly params: Readonly<Record<string, string>>;
  /** Aborts when the caller went away or the manager stops. */
  readonly signal: AbortSignal;
}

export interface Route {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** Segments in braces are parameters. */
  readonly path: string;
  readonly summary: string;
  readonly query: z.ZodType | undefined;
  readonly body: z.ZodType | undefined;
  readonly reply: z.ZodType;
  /** Checks query and body, and answers. */
  readonly run: (
    call: Call,
    input: { readonly query: unknown; readonly body: unknown },
  ) => ApiReply | Promise<ApiReply>;
}

interface RouteSpec<Q, B> extends Omit<Route, "query" | "body" | "run"> {
  readonly query?: z.ZodType<Q>;
  readonly body?: z.ZodType<B>;
  readonly run: (call: Call, query: Q, body: B) => ApiReply | Promise<ApiReply>;
}

function route<Q = undefined, B = undefined>(spec: RouteSpec<Q, B>): Route {
  return {
    ...spec,
    query: spec.query,
    body: spec.body,
    run: (call, input) => {
      if (call.params.name !== undefined) {
        const name = decodeWith(tableNameSchema, call.params.name);
        if (!name.ok) return fault("BadRequest", `table name: ${name.message}`, "name");
      }
      const query =
        spec.query === undefined ? { ok: true as const, value: undefined as Q } : decodeWith(spec.query, input.query);
      if (!query.ok) return fault("BadRequest", `query, ${query.path}: ${query.message}`, query.path);
      const body =
        spec.body === undefined ? { ok: true as const, value: undefined as B } : decodeWith(spec.body, input.body);
      if (!body.ok)
        return fault("BadRequest", `body${body.path === "" ? "" : `, ${body.path}`}: ${body.message}`, body.path);
      return spec.run(call, query.value, body.value);
    },
  };
}

const topologyQuery = z.object({
  from: z.coerce.number().int().min(0),
  waitMs: z.coerce.number().int().min(0).max(MAX_POLL_MS).default(0),
});

export const ROUTES: readonly Route[] = [
  route({
    method: "POST",
    path: "/v1/nodes/register",
    summary:
      "Registers a starting node with its address and replicas, and assigns new terms to the slots that it leads.",
    body: registerRequestSchema,
    reply: registerReplySchema,
    run: ({ session }, _query, body) => session.register(body),
  }),
  route({
    method: "POST",
    path: "/v1/nodes/heartbeat",
    summary: "A node's heartbeat: its state, its unreachable peers, and the lease votes that it withholds.",
    body: heartbeatRequestSchema,
    reply: heartbeatReplySchema,
    run: ({ session }, _query, body) => session.heartbeat(body),
  }),
  route({
    method: "POST",
    path: "/v1/topology",
    summary: "A node reports a topology that is newer than the metadata, after a restore from a backup.",
    body: tellTopologyRequestSchema,
    reply: tellTopologyReplySchema,
    run: ({ session }, _query, body) => session.tellTopology(body),
  }),
  route({
    method: "GET",
    path: "/v1/topology",
    summary: "Long-polls for topology changes since an epoch.",
    query: topologyQuery,
    reply: topologyReplySchema,
    run: (call, query) => answerTopology(call, query),
  }),
  route({
    method: "GET",
    path: "/v1/status",
    summary: "The cluster at a glance.",
    reply: statusReplySchema,
    run: answerStatus,
  }),
  route({
    method: "GET",
    path: "/v1/cluster",
    summary: "The desired state of the cluster.",
    reply: clusterReplySchema,
    run: answerCluster,
  }),
  route({
    method: "PUT",
    path: "/v1/cluster",
    summary: "Sets the desired state of the cluster.",
    body: putClusterRequestSchema,
    reply: changedReplySchema,
    run: ({ session }, _query, body) => session.putCluster(body),
  }),
  route({
    method: "GET",
    path: "/v1/nodes",
    summary: "All nodes, retired ones too.",
    reply: z.object({ nodes: z.array(nodeReplySchema) }),
    run: answerNodes,
  }),
  route({
    method: "GET",
    path: "/v1/nodes/{node}",
    summary: "One node, by id or name.",
    reply: nodeReplySchema,
    run: (call) => answerNode(call, call.params.node ?? ""),
  }),
  route({
    method: "GET",
    path: "/v1/nodes/{node}/restart-safety",
    summary: "Whether every slot would keep a leader while the node restarts.",
    reply: restartSafetyReplySchema,
    run: (call) => answerRestartSafety(call, call.params.node ?? ""),
  }),
  route({
    method: "GET",
    path: "/v1/tables",
    summary: "All tables.",
    reply: z.object({ tables: z.array(tableReplySchema) }),
    run: answerTables,
  }),
  route({
    method: "GET",
    path: "/v1/tables/{name}",
    summary: "One table.",
    reply: tableReplySchema,
    run: (call) => answerTable(call, call.params.name ?? ""),
  }),
  route({
    method: "PUT",
    path: "/v1/tables/{name}",
    summary: "Creates a table, or updates its mutable fields.",
    body: putTableRequestSchema,
    reply: changedReplySchema,
    run: ({ session, params }, _query, body) => session.putTable(params.name ?? "", body),
  }),
  route({
    method: "DELETE",
    path: "/v1/tables/{name}",
    summary: "Deletes a table and its data.",
    body: deleteTableRequestSchema,
    reply: changedReplySchema,
    run: ({ session, params }, _query, body) => session.deleteTable(params.name ?? "", body),
  }),
  route({
    method: "POST",
    path: "/v1/tables/{name}/accept-loss",
    summary: "Restarts a table's lost slots empty.",
    body: acceptLossRequestSchema,
    reply: changedReplySchema,
    run: ({ session, params }, _query, body) => session.acceptLoss(params.name ?? "", body),
  }),
  route({
    method: "POST",
    path: "/v1/nodes/{node}/drain",
    summary:
      "Starts or cancels the drain of a node. A draining node gets no new replicas. From feature level 2 on, its replicas move to other nodes.",
    body: drainRequestSchema,
    reply: nodeStepReplySchema,
    run: (call, _query, body) => answerDrain(call, call.params.node ?? "", body),
  }),
  route({
    method: "POST",
    path: "/v1/nodes/{node}/retire",
    summary: "Permanently removes a node that is drained, empty and stopped.",
    body: retireRequestSchema,
    reply: nodeStepReplySchema,
    run: (call, _query, body) => answerRetire(call, call.params.node ?? "", body),
  }),
  route({
    method: "POST",
    path: "/v1/etcd/members/{member}/replace",
    summary: "Replaces an etcd member whose volume is empty.",
    body: replaceMemberRequestSchema,
    reply: replaceMemberReplySchema,
    run: ({ session, params }, _query, body) => session.members.replace({ name: params.member ?? "", ...body }),
  }),
  route({
    method: "POST",
    path: "/v1/nodes/grant",
    summary: "A node with too few lease votes from its peers asks the manager for a lease.",
    body: grantRequestSchema,
    reply: grantReplySchema,
    run: ({ session, state }, _query, body) =>
      answer({ grantMs: session.leadership.grant(session.state ?? state, body) }),
  }),
  route({
    method: "POST",
    path: "/v1/nodes/stepped-down",
    summary: "A node has stopped leading slots whose successors have every entry.",
    body: steppedDownRequestSchema,
    reply: changedReplySchema,
    run: async ({ session }, _query, body) => {
      const { clusterId, epoch } = await session.leadership.noteSteppedDown(body);
      return answer({ clusterId, epoch });
    },
  }),
  route({
    method: "POST",
    path: "/v1/nodes/{node}/hand-over",
    summary: "Evicts a node's leaders. The node leads no slots until it restarts.",
    body: handOverRequestSchema,
    reply: handOverReplySchema,
    run: (call, _query, body) => answerHandOver(call, call.params.node ?? "", body),
  }),
  route({
    method: "POST",
    path: "/v1/nodes/{node}/failover",
    summary: "Followers take over the slots that a node leads.",
    body: failoverRequestSchema,
    reply: failoverReplySchema,
    run: (call, _query, body) => answerNodeFailover(call, call.params.node ?? "", body),
  }),
  route({
    method: "POST",
    path: "/v1/tables/{name}/slots/{slot}/failover",
    summary: "A follower takes over one slot.",
    body: failoverRequestSchema,
    reply: failoverReplySchema,
    run: (call, _query, body) => answerSlotFailover(call, call.params, body),
  }),
  route({
    method: "POST",
    path: "/v1/tables/{name}/slots/{slot}/move",
    summary: "A replica of a slot, or of a whole table that leads together, begins to move to another node.",
    body: moveSlotRequestSchema,
    reply: changedReplySchema,
    run: (call, _query, body) => answerMoveSlot(call, call.params, body),
  }),
  route({
    method: "GET",
    path: "/v1/moves",
    summary: "The moves that run, and those that a rebalance would add.",
    reply: movesReplySchema,
    run: answerMoves,
  }),
  route({
    method: "POST",
    path: "/v1/moves/rebalance",
    summary: "Starts all planned moves, including those that were cancelled or have failed.",
    reply: movesReplySchema,
    run: answerRebalance,
  }),
  route({
    method: "POST",
    path: "/v1/moves/cancel",
    summary: "Cancels the running moves. No move starts until a rebalance, a drain or a change of placement.",
    reply: cancelReplySchema,
    run: answerCancel,
  }),
  route({
    method: "POST",
    path: "/v1/nodes/{node}/verify",
    summary: "Runs a step of pika verify on a node, and returns the state of its job.",
    body: verifyStepSchema,
    reply: verifyStateSchema,
    run: (call, _query, body) => answerVerifyStep(call, call.params.node ?? "", body),
  }),
  route({
    method: "POST",
    path: "/v1/verify/poll",
    summary: "A node long-polls for steps of pika verify.",
    body: verifyPollRequestSchema,
    reply: verifyPollReplySchema,
    run: (call, _query, body) => answerVerifyPoll(call, body.nodeId),
  }),
  route({
    method: "POST",
    path: "/v1/verify/result",
    summary: "A node reports the result of a step of pika verify.",
    body: verifyResultRequestSchema,
    reply: verifyResultReplySchema,
    run: ({ session }, _query, body) => {
      session.verifyRelay.noteResult(body);
      return answer({});
    },
  }),
  route({
    method: "POST",
    path: "/v1/backup/report",
    summary: "The archiver reports what can be restored, and learns which named backups are wanted.",
    body: backupReportSchema,
    reply: backupReportReplySchema,
    run: (call, _query, body) => answerBackupReport(call, body),
  }),
  route({
    method: "GET",
    path: "/v1/backups",
    summary: "The named backups that are pending, held or recently finished.",
    reply: namedBackupsReplySchema,
    run: answerBackups,
  }),
  route({
    method: "POST",
    path: "/v1/backups",
    summary: "Requests a named backup. The same id again returns its state.",
    body: backupRequestSchema,
    reply: namedBackupSchema,
    run: (call, _query, body) => answerCreateBackup(call, body),
  }),
  route({
    method: "PUT",
    path: "/v1/backups/held",
    summary: "Declares all named backups that retention must keep, and releases the others.",
    body: holdBackupsRequestSchema,
    reply: namedBackupsReplySchema,
    run: (call, _query, body) => answerHoldBackups(call, body.backups),
  }),
  route({
    method: "POST",
    path: "/v1/restore",
    summary: "A node relays a PKRESTORE command, which closes or opens a table or reports a restore's progress.",
    body: restoreStepSchema,
    reply: restoreStepReplySchema,
    run: (call, _query, body) => answerRestoreStep(call, body),
  }),
  route({
    method: "POST",
    path: "/v1/users",
    summary: "A node relays ACL SETUSER or ACL DELUSER. The same id again changes nothing.",
    body: changeUsersRequestSchema,
    reply: changeUsersReplySchema,
    run: (call, _query, body) => answerChangeUsers(call, body),
  }),
  route({
    method: "GET",
    path: "/v1/live",
    summary: "Traffic by node and by table over the last second or two, and which nodes are down.",
    reply: liveReplySchema,
    run: answerLive,
  }),
  route({
    method: "GET",
    path: "/v1/tables/{name}/slots",
    summary: "A table's slots: replicas by node and role, sizes, load, lag and moves.",
    reply: slotsReplySchema,
    run: (call) => answerSlots(call, call.params.name ?? ""),
  }),
  route({
    method: "GET",
    path: "/v1/tables/{name}/keys",
    summary: "A table's hottest and largest keys, found by sampling.",
    reply: keysReplySchema,
    run: (call) => answerKeys(call, call.params.name ?? ""),
  }),
  route({
    method: "GET",
    path: "/v1/tables/{name}/slow-commands",
    summary: "The latest slow commands of a table, from all nodes.",
    reply: slowCommandsReplySchema,
    run: (call) => answerSlowCommands(call, call.params.name ?? ""),
  }),
  route({
    method: "GET",
    path: "/v1/events",
    summary: "The time line: failovers, elections, hand-overs, moves, nodes and backups.",
    query: eventsQuerySchema,
    reply: eventsReplySchema,
    run: (call, query) => answerEvents(call, query),
  }),
  route({
    method: "GET",
    path: "/v1/nodes/{node}/hand-over/preview",
    summary: "Which nodes would take a node's leaders. It changes nothing.",
    reply: handOverPreviewSchema,
    run: (call) => answerHandOverPreview(call, call.params.node ?? ""),
  }),
  route({
    method: "GET",
    path: "/v1/nodes/{node}/drain/preview",
    summary: "The moves that there would be if a node were draining. It changes nothing.",
    reply: drainPreviewSchema,
    run: (call) => answerDrainPreview(call, call.params.node ?? ""),
  }),
  route({
    method: "GET",
    path: "/v1/moves/cancel/preview",
    summary: "How many moves a cancellation would stop. It changes nothing.",
    reply: cancelReplySchema,
    run: answerCancelPreview,
  }),
  route({
    method: "POST",
    path: "/v1/insight/poll",
    summary: "A node long-polls for questions while somebody watches the cluster.",
    body: insightPollRequestSchema,
    reply: insightPollReplySchema,
    run: (call, _query, body) => answerInsightPoll(call, body.nodeId),
  }),
  route({
    method: "POST",
    path: "/v1/insight/answer",
    summary: "A node answers such a question.",
    body: insightAnswerRequestSchema,
    reply: insightAnswerReplySchema,
    run: ({ session }, _query, body) => {
      session.insight.relay.noteAnswer(body);
      return answer({});
    },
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

export type RouteMatch =
  | { readonly kind: "found"; readonly route: Route; readonly params: Readonly<Record<string, string>> }
  | { readonly kind: "wrongMethod"; readonly allowed: readonly string[] }
  | { readonly kind: "none" };

/** Finds the route of a method and a path (without query). */
export function matchRoute(method: string, path: string): RouteMatch {
  const segments = path.split("/");
  const allowed: string[] = [];
  // A segment without parameter wins over one with: /v1/nodes/register is no node of that name.
  for (const candidate of ROUTES) {
    const params = matchPath(candidate.path.split("/"), segments);
    if (params === undefined) continue;
    if (candidate.method === method) return { kind: "found", route: candidate, params };
    allowed.push(candidate.method);
  }
  return allowed.length > 0 ? { kind: "wrongMethod", allowed } : { kind: "none" };
}

function matchPath(pattern: readonly string[], segments: readonly string[]): Record<string, string> | undefined {
  if (pattern.length !== segments.length) return undefined;
  const params: Record<string, string> = {};
  for (const [i, part] of pattern.entries()) {
    const segment = segments[i] as string;
    if (part.startsWith("{")) {
      const value = decodeSegment(segment);
      if (value === undefined || value === "") return undefined;
      params[part.slice(1, -1)] = value;
    } else if (part !== segment) {
      return undefined;
    }
  }
  return params;
}

function decodeSegment(segment: string): string | undefined {
  try {
    return decodeURIComponent(segment);
  } catch {
    return undefined;
  }
}
