/** The calls that read the cluster's state, and those that declare the desired state. */

import { z } from "zod";
import { changedReplySchema } from "../../../../node/meta/api/leadership-api.ts";
import {
  clusterReplySchema,
  deleteTableRequestSchema,
  nodeReplySchema,
  putClusterRequestSchema,
  putTableRequestSchema,
  restartSafetyReplySchema,
  statusReplySchema,
  tableReplySchema,
} from "../../../../node/meta/api/manager-api.ts";
import {
  answerCluster,
  answerNode,
  answerNodes,
  answerRestartSafety,
  answerStatus,
  answerTable,
  answerTables,
} from "../answers.ts";
import { redactCluster, redactTable } from "../read-only.ts";
import { type Route, route } from "./route.ts";

export const STATE_ROUTES: readonly Route[] = [
  route({
    method: "GET",
    path: "/v1/status",
    summary: "The cluster at a glance.",
    reply: statusReplySchema,
    readOnly: "allowed",
    run: answerStatus,
  }),
  route({
    method: "GET",
    path: "/v1/cluster",
    summary: "The desired state of the cluster.",
    reply: clusterReplySchema,
    readOnly: redactCluster,
    run: answerCluster,
  }),
  route({
    method: "PUT",
    path: "/v1/cluster",
    summary: "Sets the desired state of the cluster.",
    body: putClusterRequestSchema,
    reply: changedReplySchema,
    readOnly: "refused",
    run: ({ session }, _query, body) => session.putCluster(body),
  }),
  route({
    method: "GET",
    path: "/v1/nodes",
    summary: "All nodes, retired ones too.",
    reply: z.object({ nodes: z.array(nodeReplySchema) }),
    readOnly: "allowed",
    run: answerNodes,
  }),
  route({
    method: "GET",
    path: "/v1/nodes/{node}",
    summary: "One node, by id or name.",
    reply: nodeReplySchema,
    readOnly: "allowed",
    run: (call) => answerNode(call, call.params.node ?? ""),
  }),
  route({
    method: "GET",
    path: "/v1/nodes/{node}/restart-safety",
    summary: "Whether every slot would keep a leader while the node restarts.",
    reply: restartSafetyReplySchema,
    readOnly: "allowed",
    run: (call) => answerRestartSafety(call, call.params.node ?? ""),
  }),
  route({
    method: "GET",
    path: "/v1/tables",
    summary: "All tables.",
    reply: z.object({ tables: z.array(tableReplySchema) }),
    readOnly: ({ tables }) => ({ tables: tables.map(redactTable) }),
    run: answerTables,
  }),
  route({
    method: "GET",
    path: "/v1/tables/{name}",
    summary: "One table.",
    reply: tableReplySchema,
    readOnly: redactTable,
    run: (call) => answerTable(call, call.params.name ?? ""),
  }),
  route({
    method: "PUT",
    path: "/v1/tables/{name}",
    summary: "Creates a table, or updates its mutable fields.",
    body: putTableRequestSchema,
    reply: changedReplySchema,
    readOnly: "refused",
    run: ({ session, params }, _query, body) => session.putTable(params.name ?? "", body),
  }),
  route({
    method: "DELETE",
    path: "/v1/tables/{name}",
    summary: "Deletes a table and its data.",
    body: deleteTableRequestSchema,
    reply: changedReplySchema,
    readOnly: "refused",
    run: ({ session, params }, _query, body) => session.deleteTable(params.name ?? "", body),
  }),
];
