/** Scripts beside redis-server: one GET and one SET, and what a queue's script does with JSON and MessagePack. */

import { hash } from "node:crypto";
import { BenchCluster, type ClusterNode } from "../harness/bench-cluster.ts";
import { judgeBesideRedis } from "../harness/judge-rows.ts";
import { printJudgement } from "../harness/judgement.ts";
import { formatTable } from "../harness/report.ts";
import { RespClient } from "../harness/resp-client.ts";
import { cpuSecondsOf, findFreePorts, REDIS, ServerProcess } from "../harness/server-process.ts";
import { type Measured, measure } from "../harness/side-by-side.ts";

const GET_AND_SET = "local old = redis.call('get', KEYS[1]) redis.call('set', KEYS[1], ARGV[1]) return old";
const JOB = `local job = cmsgpack.unpack(cmsgpack.pack(cjson.decode(ARGV[1])))
redis.call('hset', KEYS[1], 'data', cjson.encode(job), 'tries', job.tries)
return redis.call('zadd', 'delayed', job.at, KEYS[1])`;
const LIBRARY = `#!lua name=bench\nredis.register_function('swap', function(KEYS, ARGV) ${GET_AND_SET} end)`;
const VALUE = "x".repeat(100);
const JSON_TEXT = '{"name":"mail","tries":3,"at":1700000000123,"to":["a@example.com","b@example.com"]}';

/** Arguments of redis-benchmark. */
const LOADS = {
  EVAL: ["EVAL", GET_AND_SET, "1", "key:__rand_int__", VALUE],
  EVALSHA: ["EVALSHA", hash("sha1", GET_AND_SET), "1", "key:__rand_int__", VALUE],
  FCALL: ["FCALL", "swap", "1", "key:__rand_int__", VALUE],
  JOB: ["EVALSHA", hash("sha1", JOB), "1", "job:__rand_int__", JSON_TEXT],
};
/** Requests a round by the depth of the pipeline. */
const REQUESTS = [
  [1, 50_000],
  [16, 100_000],
] as const;

export async function benchScripts(options: { readonly rounds: number; readonly isQuick: boolean }): Promise<string> {
  const scale = options.isQuick ? 1 / 25 : 1;
  const keyspace = 10_000 * scale;
  const redis = await ServerProcess.start(REDIS);
  const cluster = new BenchCluster({ nodeCount: 1, slotCount: 64, replicaCount: 1, leaders: "Together" });
  try {
    await cluster.start(await findFreePorts(30));
    const { port, pid } = cluster.nodes[0] as ClusterNode;
    const servers = [redis, { name: "pika", port, cpuSeconds: () => cpuSecondsOf(pid) }];
    for (const server of servers) {
      const client = await RespClient.connect(server.port);
      await client.pipeline([
        ["SCRIPT", "LOAD", GET_AND_SET],
        ["SCRIPT", "LOAD", JOB],
        ["FUNCTION", "LOAD", LIBRARY],
      ]);
      client.close();
    }
    const rows: Measured[] = [];
    for (const [name, what] of Object.entries(LOADS)) {
      const loads = REQUESTS.map(([pipeline, count]) => {
        return { name: `${name} P=${pipeline}`, what, requests: count * scale, pipeline, keyspace };
      });
      // The first round is spent compiling, and making the keys.
      for (const load of loads.slice(-1)) await measure(load, servers, 1);
      for (const load of loads) rows.push(...(await measure(load, servers, options.rounds)));
    }
    printJudgement(judgeBesideRedis(rows));
    return [
      `One node by \`pika up\`, a table of 64 slots with \`leaders: Together\`, ${keyspace.toLocaleString("en")} keys. EVAL, EVALSHA and FCALL do one GET and one SET of 100 B.`,
      "JOB decodes and encodes a small value with cjson and cmsgpack, and writes a hash and a sorted set of another slot.",
      "",
      formatTable(rows),
    ].join("\n");
  } finally {
    await redis.remove();
    await cluster.remove();
  }
}
