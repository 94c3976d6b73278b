/** Streams, bitmaps, HyperLogLog, geo and transactions over several slots, beside redis-server. */

import { BenchCluster, type ClusterNode } from "../harness/bench-cluster.ts";
import { judgeBesideRedis } from "../harness/judge-rows.ts";
import { printJudgement } from "../harness/judgement.ts";
import type { RequestMaker } from "../harness/own-load.ts";
import { formatTable } from "../harness/report.ts";
import { RespClient } from "../harness/resp-client.ts";
import { cpuSecondsOf, findFreePorts, REDIS, ServerProcess } from "../harness/server-process.ts";
import { type Measured, measure } from "../harness/side-by-side.ts";

const VALUE = "x".repeat(100);
/** Requests a round by the depth of the pipeline: about half a second each. */
const REQUESTS = [
  [1, 32_000],
  [16, 128_000],
] as const;

const below = (limit: number) => Math.floor(Math.random() * limit);
/** Longitude and latitude in a square of one degree. */
const place = () => [(13 + Math.random()).toFixed(5), (52 + Math.random()).toFixed(5)];

/** With each load, what share of the requests it gets: dear ones get fewer. */
function loadsOver(size: number): readonly (readonly [name: string, share: number, make: RequestMaker])[] {
  return [
    ["XADD", 1, () => [["XADD", "events", "MAXLEN", "~", size, "*", "body", VALUE]]],
    ["XRANGE", 1 / 4, () => [["XRANGE", "history", below(size), "+", "COUNT", 10]]],
    ["SETBIT", 1, () => [["SETBIT", "seen", below(10 * size), below(2)]]],
    ["PFADD", 1, () => [["PFADD", "visitors", below(1e9)]]],
    ["GEOADD", 1 / 2, () => [["GEOADD", "cars", ...place(), below(size)]]],
    ["GEOSEARCH", 1 / 8, () => [["GEOSEARCH", "shops", "FROMLONLAT", ...place(), "BYRADIUS", 500, "m", "ASC"]]],
    [
      "MULTI",
      1 / 4,
      () => [["MULTI"], ...["a", "b", "c"].map((name) => ["SET", `${name}:${below(size)}`, VALUE]), ["EXEC"]],
    ],
  ];
}

export async function benchFamilies(options: { readonly rounds: number; readonly isQuick: boolean }): Promise<string> {
  const scale = options.isQuick ? 1 / 50 : 1;
  const size = 100_000 * scale;
  const redis = await ServerProcess.start(REDIS);
  const cluster = new BenchCluster({ nodeCount: 1, slotCount: 64, replicaCount: 1, leaders: "Together" });
  try {
    await cluster.start(await findFreePorts(30));
    const { port, pid } = cluster.nodes[0] as ClusterNode;
    const servers = [redis, { name: "pika", port, cpuSeconds: () => cpuSecondsOf(pid) }];
    for (const server of servers) await fill(server.port, size);
    const rows: Measured[] = [];
    for (const [name, share, what] of loadsOver(size)) {
      const loads = REQUESTS.map(([pipeline, count]) => {
        return { name: `${name} P=${pipeline}`, what, requests: count * share * scale, pipeline, keyspace: size };
      });
      // The first round of a command is spent compiling it.
      for (const load of loads.slice(-1)) await measure(load, servers, 1);
      for (const load of loads) rows.push(...(await measure(load, servers, options.rounds)));
    }
    const count = size.toLocaleString("en");
    printJudgement(judgeBesideRedis(rows));
    return [
      `One node by \`pika up\`, a table of 64 slots with \`leaders: Together\`. XADD trims to about ${count} entries of 100 B, and XRANGE reads 10 of as many.`,
      `SETBIT changes one bitmap, and PFADD one counter. GEOADD moves ${count} members in a square of one degree, and GEOSEARCH sorts those within 500 m.`,
      "A MULTI has three SETs of random keys and counts as one request. The load comes from a Node process, which limits the rates without a pipeline.",
      "",
      formatTable(rows),
    ].join("\n");
  } finally {
    await redis.remove();
    await cluster.remove();
  }
}

/** Writes what XRANGE and GEOSEARCH read. */
async function fill(port: number, size: number): Promise<void> {
  const client = await RespClient.connect(port);
  for (let first = 1; first <= size; first += 1000) {
    const numbers = Array.from({ length: 1000 }, (_, i) => first + i);
    await client.pipeline(numbers.map((n) => ["XADD", "history", `${n}-0`, "body", VALUE]));
    await client.pipeline(numbers.map((n) => ["GEOADD", "shops", ...place(), n]));
  }
  client.close();
}
