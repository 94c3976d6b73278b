/** Compares the cluster's CPU cost of a GET at the leader with that of a GET that a follower answers (`readFrom: Local`). */

import { combinePassword } from "../../../node/meta/tables/combined-password.ts";
import { BenchCluster } from "../harness/bench-cluster.ts";
import { printJudgement } from "../harness/judgement.ts";
import { runRedisBenchmark } from "../harness/redis-benchmark.ts";
import { cpuSecondsOf } from "../harness/server-process.ts";
import { formatSpread, spreadOf, spreadOfRatios } from "../harness/statistics.ts";

const PASSWORD = "bench";
const LOAD = { clients: 50, keyspace: 10_000, valueBytes: 100 };
const USERS = ["Leader", "Local"].map((readFrom) => ({
  name: readFrom.toLowerCase(),
  rules: "+@all ~*",
  readFrom,
  passwordSecretRef: { name: "passwords", key: "user" },
}));

/** The first case is the baseline of the ratios. */
const CASES = [
  { name: "at the leader", node: "leader", login: "default_leader" },
  { name: "at a follower, with `readFrom: Local`", node: "other", login: "default_local" },
  { name: "at a follower, forwarded", node: "other", login: "default_leader" },
] as const;

interface Load {
  readonly pipeline: number;
  readonly requests: number;
  readonly rounds: number;
}

export async function benchLocalReads({
  rounds,
  isQuick,
}: {
  readonly rounds: number;
  readonly isQuick: boolean;
}): Promise<string> {
  const cluster = new BenchCluster({
    nodeCount: 3,
    slotCount: 1,
    replicaCount: 3,
    table: { users: USERS },
    passwords: { user: PASSWORD },
  });
  try {
    await cluster.start();
    const { port } = (await cluster.roles()).leader;
    await runRedisBenchmark({ ...LOAD, port, what: ["-t", "set"], requests: 6 * LOAD.keyspace, pipeline: 16 });
    const lines: string[] = [];
    for (const pipeline of [1, 16]) {
      const requests = (pipeline === 1 ? 40_000 : 160_000) * (isQuick ? 1 : 5);
      const costs = await measure(cluster, { pipeline, requests, rounds: isQuick ? Math.min(rounds, 3) : rounds });
      for (const [index, { name, login }] of CASES.entries()) {
        const own = costs[index] ?? [];
        const ratio = spreadOfRatios(own, costs[0] ?? []);
        lines.push(`| ${pipeline} | ${name} | ${formatSpread(spreadOf(own), 1)} | ${formatSpread(ratio, 2)} |`);
        if (pipeline > 1 || login !== "default_local") continue;
        printJudgement([
          {
            what: `GET ${name}, CPU`,
            value: ratio.median,
            text: ratio.median.toFixed(2),
            floor: 1.15,
            goal: 1,
            isCost: true,
          },
        ]);
      }
    }
    return [
      "Three nodes by `pika up`, and a table of one slot with three replicas. 50 connections of a table's user, 10,000 keys of 100 B. CPU is that of all nodes.",
      "",
      "| pipeline | GET | CPU s per million | CPU ratio |",
      "|---|---|---|---|",
      ...lines,
    ].join("\n");
  } finally {
    await cluster.remove();
  }
}

/** Returns the CPU seconds per million GETs, by case and round. The cases alternate, after one extra warm-up round. */
async function measure(cluster: BenchCluster, { rounds, ...load }: Load): Promise<number[][]> {
  const roles = await cluster.roles();
  const cpuSeconds = () => cluster.nodes.reduce((sum, { pid }) => sum + cpuSecondsOf(pid), 0);
  const costs = CASES.map((): number[] => []);
  for (let round = 0; round <= rounds; round++) {
    for (const [index, { node, login }] of CASES.entries()) {
      const what = ["-a", combinePassword(login, PASSWORD), "-t", "get"];
      const before = cpuSeconds();
      await runRedisBenchmark({ ...LOAD, ...load, port: roles[node].port, what });
      if (round > 0) costs[index]?.push((1e6 * (cpuSeconds() - before)) / load.requests);
    }
  }
  return costs;
}
