/**
 * `node test/bench/scrape.ts [tables] [slots]`: what a scrape costs the command thread of one node that leads all slots.
 * Times are CPU time of that thread. Stalls are compared with those of an equally long period without scrapes.
 */

import { BenchCluster, type ClusterNode } from "./bench-cluster.ts";
import { RespClient } from "./resp-client.ts";
import { findFreePorts, pause } from "./server-process.ts";
import { cpuMsOf } from "./stall-probe.ts";
import { formatSpread, spreadOf } from "./statistics.ts";

const [tableCount = 1000, slotCount = 16] = process.argv.slice(2).map(Number);
const WARM_UP_SCRAPES = 5;
const SCRAPES = 15;

/** The most CPU time between two replies to PING while `work` runs. */
async function measure(node: ClusterNode, client: RespClient, work: () => Promise<unknown>) {
  let isDone = false;
  let [stallMs, lastMs] = [0, cpuMsOf(node)];
  const working = work().finally(() => (isDone = true));
  while (!isDone) {
    await client.call("PING");
    const nowMs = cpuMsOf(node);
    [stallMs, lastMs] = [Math.max(stallMs, nowMs - lastMs), nowMs];
  }
  await working;
  return stallMs;
}

const names = Array.from({ length: tableCount - 1 }, (_, i) => [`t${i}`, {}]);
const cluster = new BenchCluster({ nodeCount: 1, replicaCount: 1, slotCount, quotas: Object.fromEntries(names) });
try {
  await cluster.start(await findFreePorts(50));
  const node = cluster.nodes[0] as ClusterNode;
  const client = await RespClient.connect(node.port);
  let text = "";
  const scrape = async () => (text = await (await fetch(`http://127.0.0.1:${node.httpPort}/metrics`)).text());
  process.stdout.write(
    "| metricsTables | series | CPU ms of a scrape | longest stall ms | without a scrape |\n|---|---|---|---|---|\n",
  );
  for (const limit of tableCount > 100 ? [100, tableCount] : [100]) {
    await client.call("CONFIG", "SET", "metrics-tables", limit);
    for (let i = 0; i < WARM_UP_SCRAPES; i++) await scrape();
    const columns: [number[], number[], number[]] = [[], [], []];
    for (let i = 0; i < SCRAPES; i++) {
      const beforeMs = cpuMsOf(node);
      await scrape();
      columns[0].push(cpuMsOf(node) - beforeMs);
      const begunMs = performance.now();
      columns[1].push(await measure(node, client, scrape));
      columns[2].push(await measure(node, client, () => pause(performance.now() - begunMs)));
    }
    const cells = columns.map((column) => formatSpread(spreadOf(column), 1));
    process.stdout.write(`| ${limit} | ${text.match(/^pika_/gm)?.length} | ${cells.join(" | ")} |\n`);
  }
  client.close();
} finally {
  await cluster.remove();
}
