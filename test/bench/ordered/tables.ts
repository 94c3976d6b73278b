/** The tables that the benchmarks of ordered keys compare, each in a cluster of one node. */

import { RespClient } from "../../support/clients/resp-client.ts";
import { BenchCluster, type ClusterNode } from "../harness/bench-cluster.ts";
import { cpuSecondsOf, pause } from "../harness/server-process.ts";

export type TableKind = "plain" | "hash" | "range";

export const TABLE_NAMES: Readonly<Record<TableKind, string>> = {
  plain: "without the index",
  hash: "`orderedKeys`",
  range: "`Range`",
};

/** The default number of slots. A Range table gets as many ranges. */
const SLOTS = 64;
const IDLE_MS = 500;
const IDLE_SHARE = 0.1;

/** @param keyAt returns the key at a given fraction (0 to 1) of the sorted keys. It determines a Range table's split keys. */
export function createCluster(kind: TableKind, keyAt: (share: number) => string, directory?: string): BenchCluster {
  const splitKeys = Array.from({ length: SLOTS - 1 }, (_, i) => keyAt((i + 1) / SLOTS));
  const table = { plain: {}, hash: { orderedKeys: true }, range: { distribution: "Range", splitKeys } }[kind];
  return new BenchCluster({ nodeCount: 1, slotCount: SLOTS, replicaCount: 1, table, ...(directory && { directory }) });
}

export function nodeOf({ nodes: [node] }: BenchCluster): ClusterNode {
  if (node === undefined) throw new Error("the cluster was not started");
  return node;
}

/** Flushes the node, and waits until all its threads are idle, so that its compactions have ended too. */
export async function flushAndSettle({ port, pid }: ClusterNode): Promise<void> {
  const client = await RespClient.connect(port);
  await client.ask("SAVE").finally(() => client.close());
  for (let usedSeconds = Number.POSITIVE_INFINITY; 1000 * usedSeconds > IDLE_SHARE * IDLE_MS;) {
    const before = cpuSecondsOf(pid);
    await pause(IDLE_MS);
    usedSeconds = cpuSecondsOf(pid) - before;
  }
}
