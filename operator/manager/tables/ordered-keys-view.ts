/** Looks up the nodes' last reports on their ordered indexes. The view caches them, so create a new one for each API request. */

import type { NodeId, TableId } from "../../../node/meta/ids.ts";
import type { OrderedKeysReport } from "../../../node/meta/reports/ordered-keys-report.ts";
import type { HeartbeatBook } from "../heartbeats.ts";
import type { OrderedKeysView } from "./core/ordered-keys-status.ts";

export function viewOrderedKeys(heartbeats: Pick<HeartbeatBook, "of" | "positionOf">): OrderedKeysView {
  const byNode = new Map<NodeId, ReadonlyMap<TableId, OrderedKeysReport>>();
  return {
    reportOf(node, table) {
      if (!byNode.has(node))
        byNode.set(node, new Map(heartbeats.of(node)?.load?.orderedKeys?.map((report) => [report.table, report])));
      return byNode.get(node)?.get(table);
    },
    knownEpochOf: (node) => heartbeats.of(node)?.knownEpoch ?? 0,
    isHeld: (replica) => heartbeats.positionOf(replica) !== undefined,
    isFull: (node) => heartbeats.of(node)?.load?.disk?.state === "Full",
  };
}
