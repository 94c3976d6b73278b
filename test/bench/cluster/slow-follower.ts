/**
 * The benchmark `slow-follower` measures whether a follower keeps up with pipelined writes to uncached keys when each database
 * read takes 1 ms longer.
 */

import { RespClient } from "../../support/clients/resp-client.ts";
import { waitFor } from "../../support/wait-for.ts";
import { BenchCluster } from "../harness/bench-cluster.ts";
import { formatJudgement } from "../harness/judgement.ts";
import { runRedisBenchmark } from "../harness/redis-benchmark.ts";
import { benchModule } from "../harness/server-process.ts";
import { formatSpread, spreadOf } from "../harness/statistics.ts";

/** Nearly every key is new, so each write needs a database lookup. */
const LOAD = { what: ["-t", "set"], requests: 60_000, pipeline: 16, clients: 50, keyspace: 1e9, valueBytes: 100 };

export async function benchSlowFollower(options: {
  readonly rounds: number;
  readonly root?: string | undefined;
}): Promise<string> {
  const cluster = new BenchCluster({ nodeCount: 2, slotCount: 1, replicaCount: 2, leaders: "Together", ...options });
  const { NODE_OPTIONS = "" } = process.env;
  try {
    await cluster.start();
    await write(cluster, "filled");
    // Restart with data on disk. A slot that was empty at startup knows which keys do not exist, and would skip the lookups.
    await cluster.stop();
    process.env.NODE_OPTIONS = `--import=${benchModule("delay-reads.ts")}`;
    await cluster.start();
    const runs = [];
    for (let round = -1; round < options.rounds; round++) runs.push(await write(cluster, `round ${round}`));
    const ratio = spreadOf(runs.slice(1).map(({ leader, follower }) => follower / leader));
    const text = `${formatSpread(ratio, 2)} of ${spreadOf(runs.map(({ leader }) => leader)).median.toFixed(0)} a second`;
    return formatJudgement([
      { what: "a follower's rate against its leader's", value: ratio.median, text, floor: 0.9, goal: 1 },
    ]);
  } finally {
    process.env.NODE_OPTIONS = NODE_OPTIONS;
    await cluster.remove();
  }
}

/** Returns the write rates of the leader and the follower. The follower counts as done once it can serve the last written key. */
async function write(cluster: BenchCluster, lastKey: string): Promise<{ leader: number; follower: number }> {
  const roles = await cluster.roles();
  const [leader, follower] = [await RespClient.connect(roles.leader.port), await RespClient.connect(roles.other.port)];
  const countHits = async () => /keyspace_hits:(\d+)/.exec(String(await follower.ask("INFO", "stats")))?.[1];
  try {
    await follower.ask("READONLY");
    const hitCount = await countHits();
    const { requestsPerSecond } = await runRedisBenchmark({ ...LOAD, port: roles.leader.port });
    const endMs = performance.now();
    await leader.ask("SET", lastKey, "1");
    const hasAll = async () => (await follower.ask("GET", lastKey)) === "1" && (await countHits()) !== hitCount;
    await waitFor(hasAll, { timeoutMs: 300_000, what: "the follower to have all writes" });
    const seconds = LOAD.requests / requestsPerSecond + (performance.now() - endMs) / 1000;
    return { leader: requestsPerSecond, follower: LOAD.requests / seconds };
  } finally {
    leader.close();
    follower.close();
  }
}
