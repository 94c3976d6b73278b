/** Tests that `orderedKeys` and ranges in a manifest reach running nodes, and that `pika status` shows their progress. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { ROOT } from "../support/processes/program.ts";
import { eventually } from "../support/wait-for.ts";

const EXAMPLE = readFileSync(join(ROOT, "examples/ordered-keys.yaml"), "utf8").replace("replicas: 3", "replicas: 2");
const UNORDERED = EXAMPLE.replace("orderedKeys: true", "orderedKeys: false");
const KEYS = Array.from({ length: 500 }, (_, index) => `user:${1000 + index}`);

test("orderedKeys can be turned on and off for a table with data, but a table's ranges cannot be changed", async () => {
  const cluster = await LocalClusterProcess.create("demo", 2);
  onTestFinished(() => cluster.remove());
  expect(await cluster.up(cluster.writeManifest(UNORDERED))).toMatchObject({ code: 0 });
  const redis = cluster.client(0);
  const describeTable = (name: string) => cluster.askManagers((client) => client.table(name));
  const apply = (text: string) => cluster.apply(cluster.writeManifest(text), ["--wait"]);
  const untilIndexed = (name: string) =>
    eventually(
      () => describeTable(name),
      ({ orderedKeys }) => orderedKeys?.isReady === true,
      60_000,
    );
  await Promise.all(KEYS.map((key) => redis.set(key, "v")));

  expect(await apply(EXAMPLE)).toMatchObject({ code: 0 });
  expect((await untilIndexed("default")).orderedKeys).toMatchObject({ percent: 100, readyReplicas: 128 });
  expect((await untilIndexed("accounts")).slots.total).toBe(3);
  expect(await redis.keys("user:*")).toEqual(KEYS);
  await redis.mset(KEYS.slice(0, 70).flatMap((key) => [`old:${key}`, "v"]));
  expect([await redis.call("PKPATTERNMATCHDEL", "old:*", "string"), await redis.wait(1, 60_000)]).toEqual([70, 1]);
  expect((await cluster.status()).stdout).toMatch(/^default +hash +ready\naccounts +range +ready$/m);
  expect((await cluster.status("--table", "accounts")).stdout).toContain("ordered   3 ranges, index ready");

  const refused = await apply(EXAMPLE.replace('"user:8"', '"user:9"'));
  expect([refused.code, refused.stderr]).toEqual([1, expect.stringContaining("splitKeys cannot be changed")]);

  expect(await apply(UNORDERED)).toMatchObject({ code: 0 });
  expect(await describeTable("default")).not.toHaveProperty("orderedKeys");
  expect((await redis.keys("user:*")).sort()).toEqual(KEYS);
}, 180_000);
