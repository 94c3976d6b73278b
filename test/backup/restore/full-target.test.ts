/** A restore into a cache that is too small fails with the reason, evicts nothing, and resumes once there is room. */

import { expect, onTestFinished, test } from "vitest";
import { SystemClock } from "../../../node/base/clock.ts";
import { Prng } from "../../../node/base/prng.ts";
import { Quotas } from "../../../node/quota/quotas.ts";
import { RestoreBench, startBench } from "../../support/backup/restore-bench.ts";

test("a restore into a table with an eviction policy stops at the quota, and warns if the table ends up nearly full", async () => {
  const bench = await RestoreBench.start();
  const { calls, plane } = bench.target;
  const world = { calls, shards: plane.executors, engine: plane.engine, random: new Prng(1), fatal() {} };
  const quotas = new Quotas({ sketchBytes: 0 }, { ...world, clock: new SystemClock() });
  onTestFinished(() => quotas.stop().then(() => bench.stop()));
  await quotas.start();
  const table = calls.tables.default;
  let [maxBytes, isRestoring] = [100_000, false];
  const publish = () => {
    const { topology } = calls.routes;
    const more = { quota: { maxBytes, evictionPolicy: "allkeys-lru" as const }, ...(isRestoring && { isRestoring }) };
    calls.tables.update({
      ...topology,
      tables: new Map([...topology.tables].map(([id, one]) => [id, { ...one, ...more }])),
    });
  };
  bench.target.server.restoreGate.useManagers(async ({ action }) => {
    if (action !== "state" && action !== "report") isRestoring = action === "begin";
    publish();
    return { state: isRestoring ? "restoring" : action === "end" ? "restored" : "none", isApplied: true };
  });
  publish();
  await bench.source.client.askAll(Array.from({ length: 200 }, (_, i) => ["SET", `k${i}`, "v".repeat(1000)]));
  await bench.source.copy();
  await bench.source.seal();

  await expect(bench.restore({ patience: 0.2 })).rejects.toThrow(/quota\.maxBytes/);
  expect(table.limits?.evictedKeys).toBe(0);
  maxBytes = 210_000;
  publish();
  await bench.restore();
  expect(bench.output).toMatch(/evicts keys \(allkeys-lru\) when it is full\nrestored 200 keys/);
  expect(await bench.client.ask("DBSIZE")).toBe(200);
});

test("a restore succeeds even if the target table allows only 2 connections", async () => {
  const bench = await startBench();
  const table = bench.target.calls.tables.default;
  table.maxConnections = 2;
  bench.target.server.restoreGate.useManagers(async ({ action }) => {
    if (action !== "state" && action !== "report") table.isRestoring = action === "begin";
    return { state: table.isRestoring ? "restoring" : action === "end" ? "restored" : "none", isApplied: true };
  });
  await bench.source.client.askAll(Array.from({ length: 200 }, (_, i) => ["SET", `k${i}`, "v"]));
  await bench.source.copy();
  await bench.source.seal();
  await bench.restore({ patience: 20 });
  expect(bench.output).toContain("restored 200 keys");
});
