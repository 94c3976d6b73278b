/**
 * Tests a scrape of a very large node by counting the work in each event-loop iteration.
 * test/bench/in-process/scrape.ts measures its time.
 */

import { expect, test } from "vitest";
import { nextTurn } from "../../../node/base/clock.ts";
import { Metrics } from "../../../node/base/metrics.ts";
import { TimeAccount } from "../../../node/base/time/time-account.ts";
import { TableView } from "../../../node/calls/tables.ts";
import { NO_STATISTICS, type StoreStatistics } from "../../../node/engine/store/statistics.ts";
import { STEP_REPLICAS } from "../../../node/member/slot-census.ts";
import { tableId } from "../../../node/meta/ids.ts";
import { hashLayout } from "../../../node/meta/slot.ts";
import { KeyspaceCounts } from "../../../node/shard/keyspace-counts.ts";
import { NodeFigures, type NodeFiguresDeps, STORE_WAIT_MS } from "../../../node/status/node-figures.ts";
import { observeTables } from "../../../node/status/table-metrics.ts";
import { STEP_TABLES, TableSeries } from "../../../node/status/table-series.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { parseSamples } from "../../support/metric-samples.ts";

function setUp(shape: { tableCount: number; replicaCount: number; limit: number }) {
  const { tableCount, replicaCount, limit } = shape;
  const views = Array.from(
    { length: tableCount },
    (_, i) => new TableView(tableId(i + 1), `t${i + 1}`, hashLayout(16)),
  );
  const work = { replicas: 0, tables: 0 };
  const keyspace = new KeyspaceCounts();
  function* all() {
    for (let slot = 0; slot < replicaCount; slot++) {
      work.replicas++;
      const table = 1 + (slot % tableCount);
      const shard = { recordCount: 1, state: { nowMs: 1 }, data: { usedBytes: table, nextExpiryMs: 2 } };
      yield { table, slot, role: "leader", last: { index: 1 }, shard };
    }
  }
  const keyspaceOf = () => {
    work.tables++;
    return keyspace;
  };
  const clock = new VirtualClock();
  const store = { statistics: async () => NO_STATISTICS };
  const server = { tables: { all: () => views }, clients: { countByTable: () => new Map() } };
  const engine = { account: new TimeAccount(clock), slot: () => undefined };
  const plane = { replicas: { all }, executors: { keyspaceOf }, engine };
  const series = new TableSeries(limit);
  const figures = new NodeFigures({ clock, store, server, plane, series } as unknown as NodeFiguresDeps);
  const metrics = new Metrics();
  metrics.pace = figures.pace;
  metrics.beforeReading(() => figures.refresh());
  observeTables(metrics, series);
  return { metrics, figures, views, work, clock, store };
}

test("tables beyond the limit of 100 share the (other) series", async () => {
  const { metrics, views } = setUp({ tableCount: 1000, replicaCount: 1000, limit: 100 });
  const samples = parseSamples(await metrics.text());
  expect([...samples.keys()].filter((series) => series.startsWith("pika_table_"))).toHaveLength(101 * 41);
  expect(samples.get("pika_node_tables_aggregated")).toBe(900);
  expect(samples.get('pika_table_keys{table="(other)"}')).toBe(900);
  expect(samples.get('pika_table_bytes{table="t1000"}')).toBe(1000);
  views.pop();
  expect(await metrics.text()).not.toContain('"t1000"');
});

test("a scrape of 1,000 tables and 16,384 slots lets commands run between small steps", async () => {
  const { metrics, figures, work } = setUp({ tableCount: 1000, replicaCount: 16_384, limit: 1000 });
  const most = { ...work };
  let text: string | undefined;
  void metrics.text().then((read) => (text = read));
  while (text === undefined) {
    await nextTurn();
    most.replicas = Math.max(most.replicas, work.replicas);
    most.tables = Math.max(most.tables, work.tables);
    Object.assign(work, { replicas: 0, tables: 0 });
  }
  expect(most).toEqual({ replicas: STEP_REPLICAS, tables: STEP_TABLES });
  expect(figures.census.leadingCount).toBe(16_384);
  expect(text.match(/^pika_table_keys\{/gm)).toHaveLength(1000);
});

test("a scrape uses the previous engine statistics if the engine hangs or fails", async () => {
  const { figures, clock, store } = setUp({ tableCount: 1, replicaCount: 1, limit: 1 });
  const hanging = Promise.withResolvers<StoreStatistics>();
  let askedCount = 0;
  store.statistics = () => {
    askedCount++;
    return hanging.promise;
  };
  const first = figures.refresh();
  clock.advance(STORE_WAIT_MS);
  await first;
  await figures.refresh();
  expect(askedCount).toBe(1);
  hanging.resolve({ ...NO_STATISTICS, stallCount: 3 });
  await nextTurn();
  store.statistics = () => Promise.reject(new Error("not open"));
  await figures.refresh();
  expect(figures.store.stallCount).toBe(3);
});
