/**
 * Counts the round trips of pipelines, SCAN and KEYS through a node that is 200 ms away from the others.
 * With such a long delay, CPU time is negligible.
 */

import { expect, onTestFinished, test } from "vitest";
import { SystemClock } from "../../node/base/clock.ts";
import { type Command, RespClient } from "../support/clients/resp-client.ts";
import { printFigures, startInCloud } from "../support/cloud/scenario.ts";

const ROUND_TRIP_MS = 200;
const clock = new SystemClock();
const range = (count: number) => Array.from({ length: count }, (_, i) => i);
const keysOf = (i: number) => range(10).map((at) => `k${(7 * i + at) % 100}`);

const PIPELINES: Record<string, (i: number) => Command[]> = {
  exec: (i) => ["MULTI", `INCR k${i}`, `GET k${i}`, "EXEC"],
  mget: (i) => [["MGET", ...keysOf(i)]],
  mset: (i) => [["MSET", ...keysOf(i).flatMap((key) => [key, i])]],
  ping: (i) => [`INCR k${i}`, "PING"],
  del: (i) => [["DEL", ...keysOf(i)]],
};

test("50 pipelined items, a SCAN of a small table and KEYS of a consistent one take at most 10 round trips", async () => {
  const { cluster, cloud } = await startInCloud();
  await cluster.create({ slots: 64, replicas: 2, leaders: "Spread", replication: "Asynchronous" });
  await cluster.putTable("consistent", { slots: 32, replicas: 3, leaders: "Spread", consistency: "Consistent" });
  await cluster.whenReady();
  const { host, port } = cluster.member("node-0");
  const connect = async (table: string) => {
    const client = await RespClient.connect(port, { host });
    onTestFinished(() => client.close());
    await client.ask("SELECT", table);
    return client;
  };
  const keys = range(100).map((i) => `k${i}`);
  const fill = async (table: string) => (await connect(table)).ask("MSET", ...keys.flatMap((key) => [key, 0]));
  await Promise.all(["default", "consistent"].map(fill));
  await cloud.link("node-0").limit({ delayMs: ROUND_TRIP_MS });

  const trips: Record<string, number> = {};
  const measure = async (name: string, table: string, commands: readonly Command[]) => {
    const client = await connect(table);
    const startMs = clock.monotonicMs();
    const replies = await client.askAll(commands);
    trips[name] = Math.floor((clock.monotonicMs() - startMs) / ROUND_TRIP_MS);
    return replies;
  };
  const [[cursor, scanned]] = (await measure("scan", "default", ["SCAN 0 COUNT 1000"])) as [[string, string[]]];
  const [listed] = (await measure("consistentKeys", "consistent", ["KEYS *"])) as [string[]];
  for (const [name, itemOf] of Object.entries(PIPELINES)) await measure(name, "default", range(50).flatMap(itemOf));

  printFigures(trips);
  expect([cursor, scanned.toSorted(), listed.toSorted()]).toEqual(["0", keys.toSorted(), keys.toSorted()]);
  expect(Object.entries(trips).filter(([, count]) => count < 1 || count > 10)).toEqual([]);
});
