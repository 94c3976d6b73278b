/**
 * Chooses the master that is reported to Sentinel clients (docs/develop/standalone.md). It is the leader of the table's first
 * slot. If that node is down, the leaders of the next slots are tried in order, so a `Spread` table stays reachable.
 * Any node would work, because all nodes serve all keys. This choice is stable, and avoids forwarding where it can.
 */

import type { Calls } from "../../calls/calls.ts";
import type { TableView } from "../../calls/tables.ts";
import type { NodeId } from "../../meta/ids.ts";
import type { SlotAssignment, TopologyNode } from "../../meta/topology/topology.ts";
import type { Instance, Master, SentinelView } from "../commands/cluster/sentinel-port.ts";

export type Cluster = Pick<Calls, "routes" | "forwardingClient" | "tables">;

/** Whether this node has no link to `node`. This node itself counts as down while it is cut off from its cluster. */
export function isDown({ routes, forwardingClient }: Cluster, node: NodeId): boolean {
  return node === routes.self ? routes.cuts.isIsolated : forwardingClient.find(node) === undefined;
}

function instancesOf(cluster: Cluster, nodes: readonly (TopologyNode | undefined)[]): Instance[] {
  return nodes.flatMap((node) =>
    node === undefined || node.state === "retired" ? [] : [{ node, isDown: isDown(cluster, node.id) }],
  );
}

function leaderOf({ replicas, leader }: SlotAssignment): NodeId | undefined {
  return replicas[leader]?.node;
}

/** Returns the table's master for Sentinel clients, or undefined while none of its slots has a leader. */
export function findMaster(cluster: Cluster, table: TableView): Master | undefined {
  const { assignments, nodes } = cluster.routes.topology;
  const slots = assignments.get(table.id) ?? [];
  const isServed = (slot: SlotAssignment) => {
    const leader = leaderOf(slot);
    return leader !== undefined && !isDown(cluster, leader);
  };
  const slot = slots.find(isServed) ?? slots.find((one) => leaderOf(one) !== undefined);
  if (slot === undefined) return undefined;
  const [master] = instancesOf(cluster, [nodes.get(leaderOf(slot) as NodeId)]);
  const followers = slot.replicas.filter(({ isLearner }, i) => i !== slot.leader && !isLearner);
  const replicas = instancesOf(
    cluster,
    followers.map(({ node }) => nodes.get(node)),
  );
  return master && { ...master, name: table.name, term: slot.term, replicas };
}

export function createSentinelView(cluster: Cluster, access: { couldEnter(table: TableView): boolean }): SentinelView {
  const { tables, routes } = cluster;
  const isVisible = (table: TableView) => table.isStandalone && access.couldEnter(table);
  return {
    get isAvailable() {
      return tables.all().some(isVisible);
    },
    masters: () =>
      tables
        .all()
        .filter(isVisible)
        .flatMap((table) => findMaster(cluster, table) ?? [])
        .sort((a, b) => (a.name < b.name ? -1 : 1)),
    find: (name) => {
      const table = tables.named(name);
      return table !== undefined && isVisible(table) ? findMaster(cluster, table) : undefined;
    },
    otherSentinels: () =>
      instancesOf(
        cluster,
        [...routes.topology.nodes.values()].filter(({ id }) => id !== routes.self),
      ),
  };
}
