/** Tests the overhead of quotas. A table without a quota has none, and an idle table sends only its periodic size reports. */

import { expect, onTestFinished, test } from "vitest";
import { Prng } from "../../../node/base/prng.ts";
import { Quotas } from "../../../node/quota/quotas.ts";
import { sendMany } from "../../support/clients/common-calls.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { LiveNode } from "../../support/nodes/live-node.ts";
import { openNodes } from "../../support/nodes/open-nodes.ts";
import { waitFor } from "../../support/wait-for.ts";

test("the quota timer runs only while some table has a limit", async () => {
  const node = await LiveNode.start();
  const clock = new VirtualClock();
  const { calls, plane } = node;
  const world = { clock, calls, shards: plane.executors, engine: plane.engine, random: new Prng(1), fatal() {} };
  const quotas = new Quotas({ sketchBytes: 0 }, world);
  await quotas.start();
  const { topology } = calls.routes;
  const timersWith = (quota: object | undefined) => {
    calls.tables.update({
      ...topology,
      tables: new Map([...topology.tables].map(([id, one]) => [id, { ...one, quota }])),
    });
    return clock.pendingCount;
  };
  expect([undefined, { evictionPolicy: "allkeys-lru" }, { maxBytes: 1 }, undefined].map(timersWith)).toEqual([
    0, 0, 1, 0,
  ]);
  await quotas.stop();
  await node.stop();
});

test("setting a quota recounts each replica's size, and corrects a wrong size on all nodes", async () => {
  const nodes = await openNodes({ slots: 1 });
  const client = nodes.client(0);
  await sendMany(client, 10, (i) => `SET k${i} 1234567`);
  await nodes.caughtUp();
  const spaces = [0, 1].flatMap((index) => nodes.node(index).plane.engine.slot(1, 0) ?? []);
  // Make the stored size too large, as release 0.1.0 does in a slot whose lists were trimmed.
  for (const space of spaces) space.sizeBytes += 1_000_000;
  await nodes.flush();
  nodes.limit({ maxBytes: 1000 });
  await waitFor(() => [0, 1, 2].every((index) => nodes.table(index).usedBytes === 100), { what: "the true size" });
  await waitFor(() => spaces.every(({ isSizeVerified }) => isSizeVerified), { what: "both replicas to be verified" });
  expect(await client.call("SET a 1")).toBe("OK");
  await nodes.flush();
  expect(spaces[1]?.flushed).toMatchObject({ isSizeVerified: true });
});

test("no node evicts because of an overstated size: eviction waits until the size is verified", async () => {
  const nodes = await openNodes({ slots: 2, isSpread: true });
  const client = nodes.client(0);
  await sendMany(client, 100, (i) => `SET ${nodes.tagOf(i % 2)}${i} ${"v".repeat(100)}`);
  const { engine } = nodes.node(1).plane;
  for (const space of [engine.slot(1, 1) ?? []].flat()) space.sizeBytes += 1_000_000;
  await nodes.flush();
  const mayCount = Promise.withResolvers<void>();
  onTestFinished(() => mayCount.resolve());
  const verifySize = engine.verifySize.bind(engine);
  engine.verifySize = (space, signal) => mayCount.promise.then(() => verifySize(space, signal));
  nodes.limit({ maxBytes: 8000, evictionPolicy: "allkeys-lru" });
  const hasVictims = (index: number) =>
    nodes.table(index).usedBytes > 1e6 && nodes.table(index).size?.evictor?.coldness;
  await waitFor(() => [0, 1].every(hasVictims), { what: "both leaders to have victims" });
  expect(await client.pipeline("SET a 1", "DBSIZE")).toEqual(["OK", 101]);
  expect(nodes.table(1).status.unverifiedBytes).toBeGreaterThan(1e6);
  expect(nodes.table(2).status, "a node that leads nothing").not.toHaveProperty("unverifiedBytes");
  mayCount.resolve();
  await waitFor(() => nodes.usedBytes <= 8000, { what: "the eviction" });
  expect(nodes.table(1).status).not.toHaveProperty("unverifiedBytes");
  expect(await client.call("DBSIZE")).toBeGreaterThan(40);
});

test("CONFIG SET of maxmemory or maxmemory-policy logs a warning that points to the table's quota", async () => {
  const node = await LiveNode.start();
  node.server.config.set([
    ["maxmemory", "0"],
    ["maxmemory-policy", "noeviction"],
  ]);
  expect(node.complaints).toEqual([]);
  expect(
    node.server.config.set([
      ["maxmemory", "1mb"],
      ["maxmemory-policy", "allkeys-lru"],
    ]),
  ).toBeUndefined();
  expect(node.complaints.map(({ level, message }) => `${level} ${message}`)).toEqual([
    "warn CONFIG SET maxmemory has no effect: set the table's quota.maxBytes instead",
    "warn CONFIG SET maxmemory-policy has no effect: set the table's quota.evictionPolicy instead",
  ]);
  await node.stop();
});
