/**
 * The benchmark `kvrocks` compares Pika with Kvrocks on ten redis-benchmark tests with cached data.
 * It runs once with a single node, and once with the quickstart's replicated cluster.
 */

import { RespClient } from "../../support/clients/resp-client.ts";
import { installCondaProgram } from "../../support/conda.ts";
import { waitFor } from "../../support/wait-for.ts";
import { KVROCKS } from "../beyond-memory/servers.ts";
import { BenchCluster, type ClusterNode } from "../harness/bench-cluster.ts";
import { formatJudgement, type Judged } from "../harness/judgement.ts";
import { runRedisBenchmark } from "../harness/redis-benchmark.ts";
import { type ServerCommand, ServerProcess } from "../harness/server-process.ts";
import { formatSpread, spreadOf } from "../harness/statistics.ts";

interface Options {
  readonly rounds: number;
  /** The lower-case names of the tests to run. If empty, all tests run. */
  readonly caseNames: readonly string[];
}

type Ports = readonly [ours: number, theirs: number];

/** The tests, each with the fraction of `REQUESTS` that it sends. RPOP pops the elements that LPUSH has pushed. */
const TESTS = { SET: 1, GET: 1, INCR: 1, LPUSH: 1, RPOP: 1, SADD: 1, HSET: 1, ZADD: 1, LRANGE_100: 0.15, MSET: 0.25 };
/** Requests per round, by pipeline depth. A round takes about half a second. */
const REQUESTS = { 1: 20_000, 16: 60_000 };
const LOAD = { clients: 50, keyspace: 100_000, valueBytes: 100 };

export function kvrocks(...extra: readonly string[]): ServerCommand {
  return {
    name: "Kvrocks",
    command: installCondaProgram(KVROCKS, "kvrocks"),
    args: (port, directory) => [
      ...["--bind", "127.0.0.1", "--port", `${port}`, "--dir", directory, "--workers", "2", "--log-level", "warning"],
      ...extra,
    ],
  };
}

export async function benchBesideKvrocks(options: Options): Promise<string> {
  const alone = await compareAlone(options);
  const replicated = await compareReplicated(options);
  const mean = Math.exp(replicated.reduce((sum, { value }) => sum + Math.log(value), 0) / replicated.length);
  return formatJudgement([
    ...alone.map((row) => ({ ...row, floor: 0.85, goal: 1.3 })),
    ...replicated.map((row) => ({ ...row, what: `${row.what}, with a replica`, goal: 2 })),
    { what: "geometric mean, with a replica", value: mean, text: mean.toFixed(2), floor: 1.25, goal: 2 },
  ]);
}

async function compareAlone(options: Options) {
  const cluster = new BenchCluster({ nodeCount: 1, slotCount: 64, replicaCount: 1 });
  const rival = await ServerProcess.start(kvrocks());
  try {
    await cluster.start();
    const ports = [(cluster.nodes[0] as ClusterNode).port, rival.port] as const;
    return [...(await compare(ports, 16, options)), ...(await compare(ports, 1, options))];
  } finally {
    await cluster.remove();
    await rival.remove();
  }
}

async function compareReplicated(options: Options) {
  const cluster = new BenchCluster({ nodeCount: 3, slotCount: 64, replicaCount: 2, leaders: "Together" });
  const servers: ServerProcess[] = [];
  try {
    await cluster.start();
    const master = await ServerProcess.start(kvrocks());
    servers.push(master, await ServerProcess.start(kvrocks("--slaveof", `127.0.0.1 ${master.port}`)));
    const client = await RespClient.connect(master.port);
    const hasReplica = async () => String(await client.ask("INFO", "replication")).includes("connected_slaves:1");
    await waitFor(hasReplica).finally(() => client.close());
    return await compare([(await cluster.roles()).leader.port, master.port], 16, options);
  } finally {
    await cluster.remove();
    for (const server of servers) await server.remove();
  }
}

/** Runs each test on both servers, in an order that alternates between rounds. The first round is a warm-up. */
async function compare(ports: Ports, pipeline: keyof typeof REQUESTS, { rounds, caseNames }: Options) {
  for (const port of ports)
    await runRedisBenchmark({ ...LOAD, port, pipeline: 1, requests: 200, what: ["-t", "lpush"] });
  const rows: Pick<Judged, "what" | "value" | "text">[] = [];
  for (const [name, share] of Object.entries(TESTS)) {
    if (caseNames.length > 0 && !caseNames.includes(name.toLowerCase())) continue;
    const what = name === "LRANGE_100" ? ["LRANGE", "mylist", "0", "99"] : ["-t", name];
    const run = { ...LOAD, what, pipeline, requests: share * REQUESTS[pipeline] };
    const rates = ports.map((): number[] => []);
    for (let round = -1; round < rounds; round++) {
      for (const side of round % 2 === 0 ? ([0, 1] as const) : ([1, 0] as const)) {
        const { requestsPerSecond } = await runRedisBenchmark({ ...run, port: ports[side] });
        if (round >= 0) rates[side]?.push(requestsPerSecond);
      }
    }
    const [ours = [], theirs = []] = rates;
    const ratio = spreadOf(ours.map((rate, round) => rate / (theirs[round] as number)));
    const text = `${formatSpread(ratio, 2)} at ${Math.round(spreadOf(ours).median).toLocaleString("en")} a second`;
    rows.push({ what: `${name}, pipeline ${pipeline}`, value: ratio.median, text });
  }
  return rows;
}
