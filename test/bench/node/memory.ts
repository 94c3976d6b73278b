/** Measures the anonymous memory of a node whose data are far larger than its cache. */

import { formatJudgement } from "../harness/judgement.ts";
import { runRedisBenchmark } from "../harness/redis-benchmark.ts";
import { pikaNode, ServerProcess } from "../harness/server-process.ts";

const VALUE_BYTES = 1000;
const STEPS = 10;
const READS = 200_000;
/** The keys are random and can repeat. Sending 1.5 SETs for each possible key creates this share of them. */
const CREATED_SHARE = 1 - Math.exp(-1.5);

export async function benchMemory(options: { readonly isLong: boolean }): Promise<string> {
  const gigabytes = options.isLong ? 10 : 2;
  const keys = Math.ceil((gigabytes * 1e9) / VALUE_BYTES / CREATED_SHARE);
  const server = await ServerProcess.start(pikaNode({ extra: ["--cache-bytes", "64Mi"] }));
  try {
    const seen: number[] = [];
    for (let step = 0; step < STEPS; step++) {
      await load(server, { what: "set", requests: Math.round((1.5 * keys) / STEPS), keys });
      seen.push(server.rssAnonBytes());
    }
    await load(server, { what: "get", requests: READS, keys });
    seen.push(server.rssAnonBytes());
    const mib = seen.map((bytes) => bytes / 2 ** 20);
    const value = Math.max(...mib);
    const row = { what: `RssAnon, cache 64 MiB, ${gigabytes} GB of data, MiB (peak)`, value, text: value.toFixed(0) };
    return `Sampled ten times while the node was filled with values of ${VALUE_BYTES} B, and once after random reads: ${mib.map((one) => one.toFixed(0)).join(", ")} MiB.\n\n${formatJudgement([{ ...row, floor: 350, goal: 220, isCost: true }])}`;
  } finally {
    await server.remove();
  }
}

async function load(server: ServerProcess, what: { what: string; requests: number; keys: number }): Promise<void> {
  await runRedisBenchmark({
    port: server.port,
    what: ["-t", what.what],
    requests: what.requests,
    pipeline: 16,
    clients: 50,
    keyspace: what.keys,
    valueBytes: VALUE_BYTES,
  });
}
