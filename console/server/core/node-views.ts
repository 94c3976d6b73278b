/** The nodes as the page shows them. Pure. */

import { assert } from "../../../node/base/assert.ts";
import { hostPort } from "../../../node/base/network/host-port.ts";
import { type NodeReply, usedMemoryOf } from "../../../node/meta/api/manager-api.ts";
import { describeForecast } from "../../../node/meta/reports/disk-forecast.ts";
import { engineOf } from "../../../node/meta/reports/engine-report.ts";
import { describeBusy } from "../../../node/meta/reports/node-busy.ts";
import { nodeStateOf } from "../../../operator/diagnosis/node-state.ts";
import type { NodeView } from "../../api/views.ts";
import type { Snapshot } from "./snapshot.ts";
import { compareNames } from "./wording.ts";

/** Returns the nodes, sorted by zone, machine and name. */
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

function describeNode(node: NodeReply, snapshot: Snapshot): NodeView {
  const condition = nodeStateOf(node);
  assert(condition !== "retired", "a snapshot has no retired nodes");
  // Ignore the last load report of a node that is down, because it is stale.
  const load = condition === "down" ? null : node.load;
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
    diskReadsPerSecond: load?.diskLoad?.readsPerSecond ?? null,
    diskReadMs: load?.diskLoad?.readLatencyMs ?? null,
    cacheHitPercent: load?.reads?.hitPercent ?? null,
    memoryBytes: load ? usedMemoryOf(load) : null,
    memoryLimitBytes: load?.memory?.limitBytes ?? null,
    diskBytes: load?.diskBytes ?? null,
    diskLimitBytes: load?.roomBytes === undefined ? null : load.diskBytes + load.roomBytes,
    diskForecast: (load && describeForecast(node.diskForecast)) ?? null,
  };
}
