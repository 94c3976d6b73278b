/**
 * Measures the cost of a consistent table: its throughput against an asynchronous table, and the write pause when a leader dies.
 */

import { RespClient } from "../../support/clients/resp-client.ts";
import { hasEtcd } from "../../support/managers/etcd.ts";
import { canRun } from "../../support/not-run.ts";
import { findSealLack } from "../../support/processes/sealed.ts";
import { BenchCluster } from "../harness/bench-cluster.ts";
import { formatJudgement, type Judged } from "../harness/judgement.ts";
import { type BenchmarkResult, runRedisBenchmark } from "../harness/redis-benchmark.ts";
import { pause } from "../harness/server-process.ts";
import { formatSpread, spreadOf } from "../harness/statistics.ts";
import { benchFailover } from "./failover.ts";

interface Options {
  readonly rounds: number;
  /** Whether to use short runs, which only show that the benchmark works. */
  readonly isQuick: boolean;
}

interface Load {
  readonly name: string;
  readonly command: "set" | "get";
  /** The fsync policy of the asynchronous table's nodes. The consistent table's nodes keep the default. */
  readonly fsync: "always" | "everysec";
  readonly writerCount: number;
  readonly floor: number;
  readonly goal: number;
}

const SHAPE = { nodeCount: 3, replicaCount: 3, slotCount: 1 };
const WRITERS = 4;
const WRITER_PACE_MS = 2;
const LOADS: readonly Load[] = [
  { name: "SET, against `fsync: always`", command: "set", fsync: "always", writerCount: 0, floor: 0.5, goal: 0.9 },
  { name: "GET", command: "get", fsync: "everysec", writerCount: 0, floor: 0.8, goal: 0.95 },
  { name: "GET beside writers", command: "get", fsync: "everysec", writerCount: WRITERS, floor: 0.4, goal: 0.8 },
];
const METHOD = `Two clusters of three nodes, each with a table of one slot and three replicas. The load goes to the leader, without a pipeline.
The writers are ${WRITERS} more connections, which each send a SET ${WRITER_PACE_MS} ms after their last reply. Each cell gives the consistent table first.`;

export async function benchConsistent(options: Options): Promise<string> {
  const plain = new BenchCluster(SHAPE);
  const consistent = new BenchCluster({ ...SHAPE, consistency: "Consistent" });
  const judged: Judged[] = [];
  const lines = ["| load | thousand/s | p99 ms |", "|---|---|---|"];
  try {
    for (const cluster of [plain, consistent]) await cluster.start();
    for (const load of LOADS) {
      const { line, row } = await compare([consistent, plain], load, options);
      lines.push(line);
      judged.push(row);
    }
  } finally {
    for (const cluster of [plain, consistent]) await cluster.remove();
  }
  const parts = [METHOD, lines.join("\n"), formatJudgement(judged)];
  if (hasEtcd() && canRun("the benchmark of elections", findSealLack()))
    parts.push(await benchFailover({ rounds: options.rounds, mode: "Consistent" }));
  return parts.join("\n\n");
}

/** Runs a load on both clusters in alternating rounds. The first round is a warm-up, and is discarded. */
async function compare(
  [consistent, plain]: readonly [BenchCluster, BenchCluster],
  load: Load,
  { rounds, isQuick }: Options,
): Promise<{ line: string; row: Judged }> {
  for (const { port } of plain.nodes) {
    const client = await RespClient.connect(port);
    const reply = await client.ask("CONFIG", "SET", "appendfsync", load.fsync).finally(() => client.close());
    if (String(reply) !== "OK") throw new Error(`cannot set the fsync policy: ${reply}`);
  }
  const requests = isQuick ? 20_000 : 150_000;
  const pairs: (readonly [BenchmarkResult, BenchmarkResult])[] = [];
  for (let round = 0; round <= rounds; round++)
    pairs.push([await sample(consistent, load, requests), await sample(plain, load, requests)]);
  pairs.shift();
  const cell = (read: (result: BenchmarkResult) => number) =>
    ([0, 1] as const).map((side) => spreadOf(pairs.map((pair) => read(pair[side]))).median.toFixed(1)).join(" / ");
  const ratio = spreadOf(pairs.map(([ours, theirs]) => ours.requestsPerSecond / theirs.requestsPerSecond));
  const { name, floor, goal } = load;
  return {
    line: `| ${name} | ${cell((one) => one.requestsPerSecond / 1000)} | ${cell((one) => one.p99Ms)} |`,
    row: { what: `${name}, ratio of the rates`, value: ratio.median, text: formatSpread(ratio, 2), floor, goal },
  };
}

async function sample(cluster: BenchCluster, load: Load, requests: number): Promise<BenchmarkResult> {
  const { port } = (await cluster.roles()).leader;
  let isOver = false;
  const write = async (key: string) => {
    const client = await RespClient.connect(port);
    for (; !isOver; await pause(WRITER_PACE_MS)) await client.ask("SET", key, "x".repeat(100));
    client.close();
  };
  const writers = Array.from({ length: load.writerCount }, (_, writer) => write(`writer:${writer}`));
  const run = {
    port,
    what: ["-t", load.command],
    requests,
    pipeline: 1,
    clients: 50,
    keyspace: 100_000,
    valueBytes: 100,
  };
  const measured = runRedisBenchmark(run).finally(() => {
    isOver = true;
  });
  const [result] = await Promise.all([measured, ...writers]);
  return result;
}
