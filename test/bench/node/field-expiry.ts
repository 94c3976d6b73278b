/**
 * All fields of one large hash but one expire in the same millisecond. Prints the longest stall and the CPU time of the leader and
 * the follower until they are removed, measured as in stalls.ts. HLEN, HRANDFIELD and HGETALL are sent right after the expiry.
 *
 *   node test/bench/node/field-expiry.ts [--fields 1000000] [--fill-seconds 60]
 */

import { parseArgs } from "node:util";
import { Redis } from "ioredis";
import { delay, SystemClock } from "../../../node/base/clock.ts";
import { BenchCluster } from "../harness/bench-cluster.ts";
import { findFreePorts } from "../harness/server-process.ts";
import { cpuMsOf, longestStallMs, untilIdle } from "../harness/stall-probe.ts";

const { values } = parseArgs({
  options: { fields: { type: "string", default: "1000000" }, "fill-seconds": { type: "string", default: "60" } },
});
const FIELDS = Number(values.fields);
const BATCH = 500;
const POLL_MS = 200;
const clock = new SystemClock({ keepsAlive: true });
const print = (line: string) => process.stdout.write(`${line}\n`);

const cluster = new BenchCluster({ nodeCount: 2, slotCount: 16, replicaCount: 2, leaders: "Together" });
try {
  await cluster.start(await findFreePorts(50));
  const { leader, other } = await cluster.roles();
  const nodes = [leader, other];
  const client = new Redis(leader.port, "127.0.0.1");
  const atMs = clock.wallMs() + 1000 * Number(values["fill-seconds"]);
  await client.hset("h", "kept", 1);
  for (let from = 0; from < FIELDS; from += BATCH) {
    const pairs = Array.from({ length: Math.min(BATCH, FIELDS - from) }, (_, i) => [`field:${from + i}`, i]);
    await client.call("HSETEX", "h", "PXAT", atMs, "FIELDS", pairs.length, ...pairs.flat());
  }
  await untilIdle(nodes);
  if (clock.wallMs() >= atMs) throw new Error("the fields expired while they were written: raise --fill-seconds");
  await delay(clock, atMs - clock.wallMs());
  const stop = new AbortController();
  const stalls = Promise.all(nodes.map((node) => longestStallMs(node, stop.signal)));
  const fromMs = nodes.map(cpuMsOf);
  print(
    `replies: ${JSON.stringify([await client.hlen("h"), await client.hrandfield("h"), await client.hgetall("h")])}`,
  );
  while (Number(await client.call("MEMORY", "USAGE", "h")) > 1000 + FIELDS) await delay(clock, POLL_MS);
  print(`${FIELDS} fields removed in ${((clock.wallMs() - atMs) / 1000).toFixed(1)} s`);
  await untilIdle(nodes);
  stop.abort();
  print("| node | longest stall, ms | CPU, ms |\n|---|---|---|");
  for (const [i, stallMs] of (await stalls).entries()) {
    const usedMs = cpuMsOf(nodes[i] ?? leader) - (fromMs[i] as number);
    print(`| ${i === 0 ? "leader" : "follower"} | ${Math.round(stallMs)} | ${Math.round(usedMs)} |`);
  }
  client.disconnect();
} finally {
  await cluster.remove();
}
