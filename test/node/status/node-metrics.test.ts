/** Tests the metrics of a whole node, through its client and HTTP ports. */

import { Redis } from "ioredis";
import { expect, onTestFinished, test } from "vitest";
import { parseSamples } from "../../support/metric-samples.ts";
import { createWholeNode } from "../../support/nodes/whole-node.ts";
import { makeFolder } from "../../support/temporary-folder.ts";
import { waitFor } from "../../support/wait-for.ts";

test("/metrics shows table and resource metrics, and applies a change of metrics-tables immediately", async () => {
  const dataDir = makeFolder();
  const node = createWholeNode({ dataDir, memoryBytes: "1Gi", cacheBytes: "8Mi" });
  await node.start();
  onTestFinished(() => node.stop());
  const redis = new Redis({ host: "127.0.0.1", port: node.clientPort, retryStrategy: () => null });
  onTestFinished(() => redis.disconnect());
  const scrape = async () => parseSamples(await (await fetch(`http://127.0.0.1:${node.httpPort}/metrics`)).text());
  await redis.set("a", "1");
  await redis.get("a");
  const first = await scrape();
  expect(Object.fromEntries(first)).toMatchObject({
    'pika_table_commands_total{table="default",kind="write"}': 1,
    'pika_table_keys{table="default"}': 1,
    'pika_node_command_duration_seconds_count{kind="read"}': 1,
    pika_node_memory_limit_bytes: 2 ** 30,
    pika_node_cache_limit_bytes: 8 * 2 ** 20,
    pika_node_cache_misses_total: 0,
    pika_node_engine_write_stalls_total: 0,
    pika_node_swept_records_total: 0,
    pika_node_tables_aggregated: 0,
  });
  const positive = ["memory_used_bytes", "binlog_bytes", "cache_hits_total", "event_loop_busy_seconds_total"];
  for (const name of positive) {
    expect(first.get(`pika_node_${name}`), name).toBeGreaterThan(0);
  }

  await redis.config("SET", "metrics-tables", "0");
  await redis.set("b", "1");
  const second = await scrape();
  expect(second.get('pika_table_commands_total{table="(other)",kind="write"}')).toBe(1);
  expect(second.get('pika_table_keys{table="(other)"}')).toBe(2);
  expect([...second.keys()].filter((series) => series.includes('"default"'))).toEqual([]);

  // The node runs on the test's thread, so blocking this thread must show up as a long event-loop delay.
  const longDelays = (samples: Map<string, number>) =>
    (samples.get("pika_node_event_loop_delay_seconds_count") ?? 0) -
    (samples.get('pika_node_event_loop_delay_seconds_bucket{le="0.1"}') ?? 0);
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 250);
  await waitFor(async () => longDelays(await scrape()) > longDelays(second));
});
