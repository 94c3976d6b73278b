/** Asks a node's HTTP port whether its process runs. The answer can hasten or put off a failover, but never allows one. */

import type { z } from "zod";
import { decodeJson } from "../../../node/base/decode.ts";
import { codeOf } from "../../../node/base/errors.ts";
import type { HttpClient } from "../../../node/base/network/http-client.ts";
import { pulseSchema } from "../../../node/meta/api/leadership-api.ts";
import type { TopologyNode } from "../../../node/meta/topology/topology.ts";

/** `gone`: nothing listens there, or not this node. `silent`: no answer in time. `busy`: it is in a long turn. */
export type Pulse = "gone" | "silent" | "busy" | "running";
export type TakePulse = (node: TopologyNode) => Promise<Pulse>;
export type Stall = Omit<z.infer<typeof pulseSchema>, "node">;
export type FindStall = (node: TopologyNode) => Promise<Stall | undefined>;

const TIMEOUT_MS = 400;
/** A turn of this length explains missed heartbeats. One above the limit counts as a node that hangs. */
const BUSY_FROM_MS = 300;
const BUSY_LIMIT_MS = 30_000;

export async function takePulse(http: HttpClient, node: TopologyNode): Promise<Pulse> {
  const reply = await probe(http, node);
  if (typeof reply === "string") return reply;
  return reply.busyMs >= BUSY_FROM_MS && reply.busyMs < BUSY_LIMIT_MS ? "busy" : "running";
}

/** Undefined unless the node answers that it is blocked, for however long. It never rejects. */
export async function findStall(http: HttpClient, node: TopologyNode): Promise<Stall | undefined> {
  const reply = await probe(http, node);
  return typeof reply === "string" || reply.busyMs < BUSY_FROM_MS ? undefined : reply;
}

async function probe(http: HttpClient, { id, host, httpPort }: TopologyNode): Promise<Stall | "gone" | "silent"> {
  const url = `http://${host.includes(":") && !host.startsWith("[") ? `[${host}]` : host}:${httpPort}/pulse`;
  try {
    const { body } = await http.send({ method: "GET", url, timeoutMs: TIMEOUT_MS });
    const pulse = decodeJson(pulseSchema, body.toString("utf8"));
    return pulse.ok && pulse.value.node === id ? pulse.value : "gone";
  } catch (error) {
    // A DNS server that does not answer says nothing about the node.
    return [undefined, "EAI_AGAIN"].includes(codeOf((error as Error).cause)) ? "silent" : "gone";
  }
}
