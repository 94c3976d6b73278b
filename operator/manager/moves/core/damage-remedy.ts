/** Suggests a remedy for a node with damaged data that the manager refuses to replace. Pure. */

import type { NodeId } from "../../../../node/meta/ids.ts";
import type { TopologyNode } from "../../../../node/meta/topology/topology.ts";
import { type ClusterState, isRetired, type Observations } from "../../core/cluster-state.ts";
import { leaderNodeOf, type PlacedSlot } from "../../core/slot-changes.ts";
import { countByTable } from "./holdings.ts";

/**
 * Returns advice on how to recover a node with damaged data. It prefers the remedy that loses the least data.
 * @param damaged.unsafe the node's slots that no other node is known to have in full.
 * @param copies observations in which other damaged nodes count as down.
 */
export function suggestDamageRemedy(
  state: ClusterState,
  { node, unsafe }: { readonly node: TopologyNode; readonly unsafe: readonly PlacedSlot[] },
  copies: Observations,
): string {
  const othersOf = ({ slot }: PlacedSlot): NodeId[] =>
    slot.replicas.map((replica) => replica.node).filter((other) => other !== node.id && !isRetired(state, other));
  const down = [...new Set(unsafe.flatMap(othersOf))].filter((other) => !copies.isAlive(other));
  if (down.length > 0) {
    const names = down.map((other) => state.nodes.get(other)?.node.name).join(", ");
    return `start or repair ${names}, and then restart ${node.name}`;
  }
  const shared = unsafe.filter((placed) => othersOf(placed).length > 0);
  if (shared.some(({ slot }) => leaderNodeOf(slot) === node.id)) {
    return (
      `if ${node.name} runs, restart it when its followers have caught up. If it cannot start, ` +
      `run \`pika failover ${node.name} --accept-data-loss\`, which gives up the writes that they lack`
    );
  }
  if (shared.length > 0) return `restart ${node.name} when those slots have a leader again`;
  const [first] = countByTable(state, unsafe);
  return (
    `no other replica exists. If ${node.name} runs, copy what it can still read with \`pika export\`. To give the slots up, ` +
    `move its data directory aside, restart it with an empty one, and run \`pika accept-loss ${first?.table}\` for each such table`
  );
}
