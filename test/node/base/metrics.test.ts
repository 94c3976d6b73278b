import { expect, test } from "vitest";
import { nextTurn } from "../../../node/base/clock.ts";
import { DurationHistogram } from "../../../node/base/durations.ts";
import { Metrics, STEP_CHARACTERS } from "../../../node/base/metrics.ts";
import { Pace } from "../../../node/base/time/pace.ts";
import { TimeAccount } from "../../../node/base/time/time-account.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";

test("observe() reads its value at each scrape, and exports a counter if the name ends in _total", async () => {
  const metrics = new Metrics();
  let count = 3;
  metrics.observe({ name: "pika_node_things", help: "things now" }, () => count);
  metrics.observe({ name: "pika_node_things_total", help: "things so far" }, () => count);
  expect(await metrics.text()).toMatch(/# TYPE pika_node_things gauge\npika_node_things 3\n/);
  count = 5;
  expect(await metrics.text()).toMatch(/# TYPE pika_node_things_total counter\npika_node_things_total 5\n/);
  expect(metrics.described.map(({ name, kind }) => [name, kind])).toEqual([
    ["pika_node_things", "gauge"],
    ["pika_node_things_total", "counter"],
  ]);
});

test("a scrape includes labelled counters and the prefixed process metrics", async () => {
  const metrics = new Metrics();
  metrics.counter({ name: "pika_calls_total", help: "calls", labels: ["route"] }).inc({ route: "/nodes" });
  metrics.observeProcess("pika_");
  const text = await metrics.text();
  expect(text).toContain('pika_calls_total{route="/nodes"} 1\n');
  expect(text).toContain("pika_process_resident_memory_bytes");
});

test("gauges and histograms have labels", async () => {
  const metrics = new Metrics();
  metrics.gauge({ name: "pika_workers", help: "busy", labels: ["controller"] }).set({ controller: "c" }, 2);
  const histogram = metrics.histogram({ name: "pika_call_seconds", help: "time", labels: ["verb"], buckets: [0.1, 1] });
  histogram.observe({ verb: "get" }, 0.5);
  const text = await metrics.text();
  expect(text).toContain('pika_workers{controller="c"} 2\n');
  expect(text).toContain('pika_call_seconds_bucket{le="0.1",verb="get"} 0\n');
  expect(text).toContain('pika_call_seconds_bucket{le="1",verb="get"} 1\n');
  expect(metrics.described.map(({ kind }) => kind)).toEqual(["gauge", "histogram"]);
});

test("observeEach() formats series exactly like the client library, including special characters in labels", async () => {
  const [ours, theirs] = [new Metrics(), new Metrics()];
  const options = { name: "pika_things", help: "things", labels: ["a", "b"] };
  const series = [1.5, -1e21, Infinity, -Infinity].map((value) => [[`"\\\n${value}`, "é"], value] as const);
  ours.observeEach(options, () => series);
  const gauge = theirs.gauge(options);
  for (const [[a, b], value] of series) gauge.set({ a, b }, value);
  expect((await ours.text()).trim()).toBe((await theirs.text()).trim());
});

test("duration histograms are exported in seconds, with cumulative buckets and inclusive upper bounds", async () => {
  const metrics = new Metrics();
  const durations = new DurationHistogram();
  for (const elapsedMs of [0, 1, 1.5, 7997.5]) durations.add(elapsedMs);
  metrics.observeDurations({ name: "pika_seconds", help: "time" }, () => [[[], durations]]);
  const text = await metrics.text();
  expect(text).toContain('# TYPE pika_seconds histogram\npika_seconds_bucket{le="0.00001"} 1\n');
  expect(text).toContain('{le="0.001"} 2\npika_seconds_bucket{le="0.0025"} 3\n');
  expect(text).toContain('{le="5"} 3\npika_seconds_bucket{le="+Inf"} 4\npika_seconds_sum 8\npika_seconds_count 4\n');
});

test("large scrapes yield to the event loop and run one at a time, even after a scrape has failed", async () => {
  const metrics = new Metrics();
  metrics.pace = new Pace(new TimeAccount(new VirtualClock()), "monitoring");
  const events: string[] = [];
  let [count, mostCount] = [0, 0];
  metrics.beforeReading(async () => {
    if (events.push("begin") === 1) throw new Error("failed");
  });
  metrics.observeEach({ name: "pika_things", help: "things", labels: ["a"] }, function* () {
    for (let i = 0; i < 10_000; i++, count++) yield [["x"], 1];
    events.push("end");
  });
  const readings = Promise.allSettled([metrics.text(), metrics.text(), metrics.text()]);
  while (events.length < 5) {
    await nextTurn();
    [count, mostCount] = [0, Math.max(count, mostCount)];
  }
  expect((await readings).map(({ status }) => status)).toEqual(["rejected", "fulfilled", "fulfilled"]);
  expect(events).toEqual(["begin", "begin", "end", "begin", "end"]);
  expect(mostCount * 'pika_things{a="x"} 1\n'.length).toBeLessThan(2 * STEP_CHARACTERS);
});
