/** Compares a node's CPU time for a SET of a new key with and without the ordered index, including flushes and compactions. */

import type { ClusterNode } from "../harness/bench-cluster.ts";
import type { Judged } from "../harness/judgement.ts";
import { runRedisBenchmark } from "../harness/redis-benchmark.ts";
import { cpuSecondsOf } from "../harness/server-process.ts";
import { spreadOf } from "../harness/statistics.ts";
import { createCluster, flushAndSettle, nodeOf, TABLE_NAMES, type TableKind } from "./tables.ts";

export interface SetOptions {
  readonly kinds: readonly TableKind[];
  readonly pipelines: readonly number[];
  readonly rounds: number;
  /** The number of SETs in a pipelined round. A round without pipelining sends a quarter as many. */
  readonly requests: number;
}

/** The range of redis-benchmark's random keys. It is large enough that keys hardly ever repeat. */
const KEYSPACE = 2 ** 31 - 1;
const keyAt = (share: number) => `key:${String(Math.floor(share * KEYSPACE)).padStart(12, "0")}`;
const sum = (values: readonly number[]) => values.reduce((total, value) => total + value, 0);

export async function measureSetCost(options: SetOptions): Promise<Judged[]> {
  const rows: Judged[] = [];
  for (const pipeline of options.pipelines) {
    const [plain = [], ...indexed] = await runRounds(options, pipeline);
    for (const [i, kind] of options.kinds.entries()) {
      const own = indexed[i] ?? [];
      // Divide the sums over all rounds, because a compaction runs in one round but covers the writes of several.
      const value = sum(own) / sum(plain);
      const { min, max } = spreadOf(own.map((micros, round) => micros / (plain[round] as number)));
      const costs = [own, plain].map((all) => (sum(all) / all.length).toFixed(1)).join(" against ");
      const text = `${value.toFixed(2)} (${min.toFixed(2)}–${max.toFixed(2)}), ${costs} µs`;
      const what = `CPU of a SET of a new key, P=${pipeline}, ${TABLE_NAMES[kind]}`;
      rows.push({ what, value, text, floor: 1.5, goal: 1.2, isCost: true });
    }
  }
  return rows;
}

/** Returns the CPU microseconds per SET, by table and then by round. The table without an index comes first, then `kinds`. */
async function runRounds({ kinds, rounds, requests }: SetOptions, pipeline: number): Promise<number[][]> {
  const tables = (["plain", ...kinds] as const).map((kind) => ({
    cluster: createCluster(kind, keyAt),
    micros: [] as number[],
  }));
  const load = { pipeline, requests: pipeline === 1 ? Math.ceil(requests / 4) : requests };
  try {
    for (const { cluster } of tables) {
      await cluster.start();
      await sample(nodeOf(cluster), { pipeline, requests: Math.ceil(load.requests / 2) });
    }
    for (let round = 0; round < rounds; round++) {
      for (const { cluster, micros } of round % 2 === 0 ? tables : tables.toReversed())
        micros.push(await sample(nodeOf(cluster), load));
    }
    return tables.map(({ micros }) => micros);
  } finally {
    for (const { cluster } of tables) await cluster.remove();
  }
}

async function sample(node: ClusterNode, load: { pipeline: number; requests: number }): Promise<number> {
  const before = cpuSecondsOf(node.pid);
  const what = ["-t", "set"];
  await runRedisBenchmark({ ...load, port: node.port, what, clients: 50, keyspace: KEYSPACE, valueBytes: 100 });
  await flushAndSettle(node);
  return (1e6 * (cpuSecondsOf(node.pid) - before)) / load.requests;
}
