/** The nodes as the page shows them. Pure. */

import { hostPort } from "../../../node/base/host-port.ts";
import { engineOf } from "../../../node/meta/engine-report.ts";
import type { NodeReply } from "../../../node/meta/manager-api.ts";
import { describeBusy } from "../../../node/meta/node-busy.ts";
import type { NodeCondition, NodeView } from "../../api/views.ts";
import type { Snapshot } from "./snapshot.ts";
import { compareNames } from "./wording.ts";

/** In the order of zone, machine and name. */
export function listNodeViews(snapshot: Snapshot): NodeView[] {
  return snapshot.nodes
    .map((node) => describeNode(node, snapshot))
    .sort(
      (a, b) =>
        compareNames(a.zone ?? "", b.zone ?? "") ||
        compareNames(a.machine ?? "", b.machine ?? "") ||
        compareNames(a.name, b.name),
    );
}

export function isDown(condition: NodeCondition): boolean {
  return condition === "down" || condition === "unreachable";
}

export function conditionOf(node: NodeReply, { nodes, live }: Snapshot): NodeCondition {
  if (node.isSettling) return "unknown";
  if (node.busy !== undefined) return "busy";
  if (!node.isAlive) return "down";
  const state = live?.nodes.find(({ id }) => id === node.id)?.state;
  if (!node.isReady && state !== "down") return "starting";
  const isLost = state === undefined ? isLostToPeers(node, nodes) : state === "down";
  return isLost ? "unreachable" : "ready";
}

/** For managers before 0.3.0, which do not say it themselves. */
function isLostToPeers({ id }: NodeReply, nodes: readonly NodeReply[]): boolean {
  const peers = nodes.filter((peer) => peer.id !== id && peer.isAlive);
  return 2 * peers.filter(({ unreachablePeers }) => unreachablePeers.includes(id)).length > peers.length;
}

function describeNode(node: NodeReply, snapshot: Snapshot): NodeView {
  const condition = conditionOf(node, snapshot);
  // The last report of a node that is down is no longer true.
  const load = isDown(condition) ? null : node.load;
  const traffic = load && snapshot.live?.nodes.find(({ id }) => id === node.id)?.traffic;
  const executed = load?.executedPerSecond ?? traffic?.commandsPerSecond ?? load?.opsPerSecond;
  return {
    id: node.id,
    name: node.name,
    address: hostPort(node.announceHost, node.announcePort),
    machine: node.machine ?? null,
    zone: node.zone || node.machineZone || null,
    condition,
    blockage: node.busy === undefined ? null : describeBusy(node.busy),
    isDraining: node.state === "draining",
    areLeadersEvicted: node.isRelieved ?? false,
    version: node.programVersion,
    engine: engineOf(node.load) ?? null,
    leads: node.leads,
    replicas: node.replicas,
    opsPerSecond: condition === "busy" ? null : (executed ?? null),
    p99Ms: traffic?.latencyMs?.p99 ?? null,
    clients: load?.connectedClients ?? null,
    busyPercent: load?.thread?.busyPercent ?? null,
    memoryBytes: load?.memory?.usedBytes ?? load?.memoryBytes ?? null,
    memoryLimitBytes: load?.memory?.limitBytes ?? null,
    diskBytes: load?.diskBytes ?? null,
    diskLimitBytes: load?.roomBytes === undefined ? null : load.diskBytes + load.roomBytes,
  };
}
