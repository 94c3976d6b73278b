/**
 * Tests a rolling update of two nodes while the second has a replay backlog on a slow volume.
 * `pika apply` triggers the update by changing the nodes' zones.
 */

import { randomBytes } from "node:crypto";
import { mkdirSync } from "node:fs";
import { dirname } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { printFigures } from "../support/cloud/scenario.ts";
import { Volume } from "../support/cloud/volume.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { waitFor } from "../support/wait-for.ts";

const IOPS = 200;
const KEY_COUNT = 8000;
/** Values of this size are stored in blob files, so each overwrite needs a separate disk read. */
const VALUE_BYTES = 4096;
/** A prime step that visits every key, and keeps consecutive keys far apart. */
const STRIDE = 3571;
/**
 * The largest backlog allowed when the leader restarts: 10 s of disk reads.
 * The update waits while the follower needs over 5 s to replay, and the test doubles that because the time is an estimate.
 */
const MOST_LEFT_ENTRIES = 10 * IOPS;

test("a rolling update restarts a leader only when its follower has nearly applied its log", async () => {
  const volume = await Volume.create("unlimited");
  const cluster = await LocalClusterProcess.create("demo", 2);
  onTestFinished(async () => {
    await volume.limit("unlimited");
    await cluster.remove();
    await volume.remove();
  });
  mkdirSync(dirname(cluster.dataOf("node-1")), { recursive: true });
  volume.linkFrom(cluster.dataOf("node-1"));
  const manifest = (...zones: string[]) =>
    cluster.writeManifest(
      cluster.manifestOf(
        { nodes: { replicas: 2, zones: zones.map((name) => ({ name })) } },
        { default: { slots: 2, replicas: 2 } },
      ),
    );
  const readBacklog = async () => {
    const text = await (await fetch(`http://127.0.0.1:${cluster.httpPort(1)}/metrics`)).text();
    return Number(/^pika_node_replay_backlog_entries\S* (.*)$/m.exec(text)?.[1]);
  };
  const keysOf = (tag: string) => Array.from({ length: KEY_COUNT }, (_, i) => `{${tag}}${(i * STRIDE) % KEY_COUNT}`);

  expect(await cluster.up(manifest("a", "b"))).toMatchObject({ code: 0 });
  // Fill both slots, because the first node may lead either of them after the restart that empties the caches.
  const filler = cluster.client(0);
  for (const tag of [...(await cluster.keysLedBy(0, 1)), ...(await cluster.keysLedBy(1, 1))])
    await Promise.all(keysOf(tag).map((key) => filler.set(key, randomBytes(VALUE_BYTES))));
  await cluster.down();
  expect(await cluster.up(manifest("a", "b"))).toMatchObject({ code: 0 });
  const [tag = ""] = await cluster.keysLedBy(0, 1);
  await volume.dropPageCache();
  await volume.limit({ iops: IOPS, megabytesPerSecond: 125, latencyMs: 0.7 });
  const writer = cluster.client(0);
  // Unlike SET, GETSET reads the old value even if the node has stubs.
  await Promise.all(keysOf(tag).map((key) => writer.getset(key, "new")));
  await waitFor(async () => (await cluster.ask()).findings?.some(({ reason }) => reason === "ReplayBacklog"));

  const firstEntries = await readBacklog();
  const startMs = performance.now();
  const applied = cluster.apply(manifest("c", "d"));
  await waitFor(() => writer.status === "end", { timeoutMs: 120_000, what: "the first node to stop" });
  const leftEntries = await readBacklog();
  const waitedMs = Math.round(performance.now() - startMs);
  await volume.limit("unlimited");
  const { code, stdout, stderr } = await applied;
  printFigures({ firstEntries, leftEntries, waitedMs });
  expect(code, stderr).toBe(0);
  expect(stdout + stderr).toContain("before it restarts");
  expect(firstEntries).toBeGreaterThan(2 * MOST_LEFT_ENTRIES);
  expect(leftEntries).toBeLessThan(MOST_LEFT_ENTRIES);
  expect(new Set(await cluster.client(1).mget(keysOf(tag)))).toEqual(new Set(["new"]));
});
