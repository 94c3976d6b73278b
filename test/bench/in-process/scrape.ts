/**
 * Measures what a metrics scrape costs the command thread of a node that knows 1,000 tables and leads 16,384 slots.
 * The node runs in this process on an in-memory disk, so that the CPU time of each event-loop iteration can be read.
 *
 *   node test/bench/in-process/scrape.ts
 */

import { nextTurn, SystemClock } from "../../../node/base/clock.ts";
import { DurationHistogram } from "../../../node/base/durations.ts";
import { Metrics } from "../../../node/base/metrics.ts";
import { NO_STATISTICS } from "../../../node/engine/store/statistics.ts";
import { tableId } from "../../../node/meta/ids.ts";
import type { TopologyTable } from "../../../node/meta/topology/topology.ts";
import { NodeFigures } from "../../../node/status/node-figures.ts";
import { type ObservedNode, observeNode } from "../../../node/status/node-metrics.ts";
import { TableSeries } from "../../../node/status/table-series.ts";
import { LiveNode } from "../../support/nodes/live-node.ts";
import { formatSpread, spreadOf } from "../harness/statistics.ts";

const TABLE_COUNT = 1000;
const WARM_UP_SCRAPES = 5;
const SCRAPES = 21;
const NO_STORAGE = { damage: {}, check: { checkedBytes: 0, finishedMs: 0 }, diskBytes: 0 };

function cpuMs(): number {
  // This call makes the kernel update the running thread's CPU time, which it otherwise does only on scheduler ticks.
  process.cpuUsage();
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1000;
}

async function scrape(metrics: Metrics) {
  const begunMs = cpuMs();
  let [stepMs, lastMs] = [0, begunMs];
  let text: Buffer | undefined;
  // Copying the text into a Buffer simulates the cost of sending it to the HTTP thread.
  void metrics.text().then((read) => (text = Buffer.from(read)));
  while (text === undefined) {
    await nextTurn();
    const nowMs = cpuMs();
    [stepMs, lastMs] = [Math.max(stepMs, nowMs - lastMs), nowMs];
  }
  return { stepMs, totalMs: lastMs - begunMs, seriesCount: text.toString().match(/^pika_/gm)?.length };
}

const node = await LiveNode.start({ slots: 16_384 });
const { server, plane, calls } = node;
const { topology } = calls.routes;
const tables = new Map(topology.tables);
const first = tables.values().next().value as TopologyTable;
for (let id = 2; id <= TABLE_COUNT; id++) tables.set(tableId(id), { ...first, id: tableId(id), name: `table-${id}` });
calls.tables.update({ ...topology, tables });

const series = new TableSeries(0);
const store = { statistics: async () => NO_STATISTICS };
const parts = { clock: new SystemClock(), server, plane, store, series };
const metrics = new Metrics();
metrics.observeProcess("pika_node_");
observeNode(metrics, {
  server,
  plane,
  peering: undefined,
  storage: NO_STORAGE as ObservedNode["storage"],
  isReady: () => true,
  memoryLimitBytes: 0,
  cacheLimitBytes: 0,
  eventLoopDelays: new DurationHistogram(),
  figures: new NodeFigures({ ...parts, replication: undefined, topology: () => topology }),
});

process.stdout.write("| `metricsTables` | series | CPU ms of a scrape | longest step, CPU ms |\n|---|---|---|---|\n");
for (const limit of [100, TABLE_COUNT]) {
  series.limit = limit;
  const runs = [];
  for (let i = 0; i < WARM_UP_SCRAPES + SCRAPES; i++) runs.push(await scrape(metrics));
  const warm = runs.slice(WARM_UP_SCRAPES);
  const columns = [warm.map(({ totalMs }) => totalMs), warm.map(({ stepMs }) => stepMs)];
  const cells = columns.map((column) => formatSpread(spreadOf(column), 1));
  process.stdout.write(`| ${limit} | ${warm[0]?.seriesCount} | ${cells.join(" | ")} |\n`);
}
await node.stop();
