/**
 * Measures the CPU time of one large command on the leader's command thread, against redis-server, with cached data.
 * As in the quickstart, one node leads all slots of the table, and another node follows it.
 */

import { RespClient } from "../../support/clients/resp-client.ts";
import { BenchCluster, type ClusterNode } from "../harness/bench-cluster.ts";
import { printJudgement } from "../harness/judgement.ts";
import { REDIS, ServerProcess } from "../harness/server-process.ts";
import { cpuMsOf, untilIdle } from "../harness/stall-probe.ts";
import { formatSpread, spreadOf } from "../harness/statistics.ts";
import { CountingClient } from "../large-values/client.ts";
import { LARGE_CASES, type LargeCase, type Target } from "./cases.ts";

export interface LargeCommandOptions {
  readonly rounds: number;
  /** The cases to run. If empty, all cases run. */
  readonly caseNames: readonly string[];
  /** The checkout whose `bin/pika` runs. Defaults to this checkout. */
  readonly root: string | undefined;
}

interface Servers {
  readonly redis: ClusterNode;
  readonly leader: ClusterNode;
  readonly other: ClusterNode;
}

/** The CPU time that one round took on each server's command thread. */
interface Sample {
  readonly redisMs: number;
  /** The leader's CPU time until the client has the reply. */
  readonly leaderMs: number;
  /** The leader's CPU time until both nodes are idle again. */
  readonly leaderInAllMs: number;
  readonly otherMs: number;
}

export async function benchLargeCommands({ rounds, caseNames, root }: LargeCommandOptions): Promise<string> {
  const cases = caseNames.length > 0 ? caseNames.map(findCase) : LARGE_CASES;
  const cluster = new BenchCluster({ nodeCount: 2, slotCount: 64, replicaCount: 2, leaders: "Together", root });
  const redis = await ServerProcess.start(REDIS);
  try {
    await cluster.start();
    const servers = { redis, ...(await cluster.roles()) };
    const rows: { title: string; samples: readonly Sample[] }[] = [];
    for (const one of cases) {
      const samples = await measureCase(one, servers, rounds);
      rows.push({ title: one.title, samples });
      process.stdout.write(`${formatRow(one.name, samples)}\n`);
    }
    printJudgement(
      rows.map(({ title, samples }) => {
        const value = ratioOf(samples).median;
        return { what: title, value, text: value.toFixed(1), floor: 5, goal: 2, isCost: true };
      }),
    );
    return [
      "CPU time of the command thread, in ms: medians, without a first round that warms up.",
      "",
      "| case | redis-server | leader, until the reply | leader, until idle | follower | leader / redis-server |",
      "|---|---|---|---|---|---|",
      ...rows.map(({ title, samples }) => formatRow(title, samples)),
    ].join("\n");
  } finally {
    await redis.remove();
    await cluster.remove();
  }
}

function findCase(name: string): LargeCase {
  const found = LARGE_CASES.find((one) => one.name === name);
  if (!found) throw new Error(`no case ${name}; there are ${LARGE_CASES.map((one) => one.name).join(", ")}`);
  return found;
}

async function measureCase(one: LargeCase, servers: Servers, rounds: number): Promise<Sample[]> {
  const { redis, leader, other } = servers;
  const theirs = await connect(redis.port, true);
  const ours = await connect((one.isForwarded ? other : leader).port, false);
  try {
    for (const target of [theirs, ours]) {
      await target.client.ask("FLUSHALL");
      await one.fill?.(target);
    }
    const samples: Sample[] = [];
    for (let round = 0; round <= rounds; round++) {
      for (const target of [theirs, ours]) await one.reset?.(target);
      await untilIdle([leader, other]);
      const redisSpent = countFromNow(redis);
      await one.run(theirs);
      const redisMs = redisSpent();
      const [leaderSpent, otherSpent] = [countFromNow(leader), countFromNow(other)];
      await one.run(ours);
      const leaderMs = leaderSpent();
      await untilIdle([leader, other]);
      samples.push({ redisMs, leaderMs, leaderInAllMs: leaderSpent(), otherMs: otherSpent() });
      const [error] = [...theirs.counting.errors, ...ours.counting.errors];
      if (error !== undefined) throw new Error(`the case ${one.name} failed: ${error}`);
    }
    return samples.slice(1);
  } finally {
    for (const target of [theirs, ours]) {
      target.client.close();
      target.counting.close();
    }
  }
}

async function connect(port: number, isRedis: boolean): Promise<Target> {
  return { port, isRedis, client: await RespClient.connect(port), counting: new CountingClient(port) };
}

function countFromNow(server: ClusterNode): () => number {
  const beforeMs = cpuMsOf(server);
  return () => cpuMsOf(server) - beforeMs;
}

function ratioOf(samples: readonly Sample[]) {
  return spreadOf(samples.map(({ leaderMs, redisMs }) => leaderMs / redisMs));
}

function formatRow(title: string, samples: readonly Sample[]): string {
  const medians = (["redisMs", "leaderMs", "leaderInAllMs", "otherMs"] as const).map((name) =>
    spreadOf(samples.map((sample) => sample[name])).median.toFixed(0),
  );
  return `| ${[title, ...medians, formatSpread(ratioOf(samples), 1)].join(" | ")} |`;
}
