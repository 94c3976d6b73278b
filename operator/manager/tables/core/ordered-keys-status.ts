/**
 * Computes the build progress of a table's ordered index from the nodes' last reports. Pure.
 * A replica's index counts as ready only if its node holds the replica and has reported the index as ready.
 * Reports from before the index was last enabled are ignored.
 * The last report of a node that is down still counts, because the index is stored on disk.
 */

import type { NodeId, ReplicaId, TableId } from "../../../../node/meta/ids.ts";
import type { OrderedKeysReport, OrderedKeysStatus } from "../../../../node/meta/reports/ordered-keys-report.ts";
import type { ClusterState, TableRecord } from "../../core/cluster-state.ts";

const MAX_NAMED_NODES = 10;

export interface OrderedKeysView {
  reportOf(node: NodeId, table: TableId): OrderedKeysReport | undefined;
  /** The epoch of the topology that the node had when it made its reports. */
  knownEpochOf(node: NodeId): number;
  /** Whether the replica's node has reported a log position for it. */
  isHeld(replica: ReplicaId): boolean;
  /** Whether the node's free disk space is below the watermark. Such a node builds no index. */
  isFull(node: NodeId): boolean;
}

/** Returns the build progress of the table's ordered index, or undefined if the table has no ordered keys. */
export function describeOrderedKeys(
  state: ClusterState,
  { table, orderedKeysEpoch = 0 }: TableRecord,
  view: OrderedKeysView,
): OrderedKeysStatus | undefined {
  if (!table.orderedKeys) return undefined;
  const members = (state.assignments.get(table.id) ?? []).flatMap((slot) =>
    slot.replicas.filter((one) => !one.isLearner),
  );
  const sum = { ready: 0, reported: 0, indexedKeys: 0, keys: 0 };
  const silent: string[] = [];
  const full: string[] = [];
  const nameOf = (node: NodeId) => state.nodes.get(node)?.node.name ?? node;
  for (const [node, replicas] of Map.groupBy(members, (replica) => replica.node)) {
    const report = view.knownEpochOf(node) >= orderedKeysEpoch ? view.reportOf(node, table.id) : undefined;
    if (report === undefined) {
      silent.push(nameOf(node));
      continue;
    }
    const isConfirmed = (id: ReplicaId) => id <= report.knownUpTo && !report.unready?.includes(id) && view.isHeld(id);
    const isComplete = replicas.every(({ id }) => isConfirmed(id));
    if (!isComplete && view.isFull(node)) full.push(nameOf(node));
    sum.ready += isComplete ? replicas.length : Math.min(report.readyReplicas, replicas.length - 1);
    sum.reported += replicas.length;
    sum.indexedKeys += report.indexedKeys;
    sum.keys += report.keys;
  }
  const isReady = members.length > 0 && sum.ready === members.length;
  const builtReplicas = sum.keys === 0 ? sum.ready : (sum.reported * sum.indexedKeys) / sum.keys;
  return {
    isReady,
    percent: isReady ? 100 : Math.min(99, Math.floor((100 * builtReplicas) / Math.max(1, members.length))),
    readyReplicas: sum.ready,
    replicas: members.length,
    ...(silent.length > 0 && { silentNodes: silent.sort().slice(0, MAX_NAMED_NODES) }),
    ...(full.length > 0 && { fullNodes: full.sort().slice(0, MAX_NAMED_NODES) }),
  };
}
