/**
 * Tests that a table without `leaders` answers as one Redis does, and which value later manifests and restores get.
 * Each test builds on the state that the previous one left.
 */

import { Cluster } from "ioredis";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { clusterText, tableText } from "../support/backup/backup-manifests.ts";
import { PATIENT_DETECTION_SECONDS } from "../support/processes/detection.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { eventually } from "../support/wait-for.ts";

const KEYS = Array.from({ length: 8 }, (_, index) => `key-${index}`);
let cluster: LocalClusterProcess;

/** Avoids `writeManifest`, which would name `leaders`. */
function write(...tables: readonly string[]): string {
  const fields = `backup: {url: "${cluster.archiveUrl}"}, failover: {detectionSeconds: ${PATIENT_DETECTION_SECONDS}}`;
  return cluster.write("cluster.yaml", clusterText(fields, 3) + tables.join(""));
}

async function leadersOf(table: string): Promise<string> {
  return (await cluster.askManagers((client) => client.table(table))).spec.leaders ?? "Spread";
}

async function countLeaders(table: string): Promise<number> {
  return new Set((await cluster.holdersOf(table)).map(([leader]) => leader)).size;
}

const connect = (table: string, node = 0) => cluster.client(node, { username: table, password: "any" });
const pairsOf = (value: number) => KEYS.flatMap((key) => [key, value]);

beforeAll(async () => {
  cluster = await LocalClusterProcess.create("demo", 3);
  const file = write(tableText("default"), tableText("wide", "leaders: Spread"));
  expect(await cluster.up(file)).toMatchObject({ code: 0, stderr: "" });
}, 120_000);

afterAll(() => cluster.remove());

test("an MGET never returns a mix of concurrent MSETs", async () => {
  const [first, second, reader] = [cluster.client(0), cluster.client(1), cluster.client(2)];
  let mixedCount = 0;
  for (let round = 0; round < 200; round++) {
    const [values] = await Promise.all([reader.mget(KEYS), first.mset(pairsOf(round)), second.mset(pairsOf(-round))]);
    if (new Set(values).size > 1) mixedCount++;
  }
  expect(mixedCount).toBe(0);
});

test("a script that writes undeclared keys of several slots runs to its end", async () => {
  const redis = cluster.client(1);
  const script = "for _, key in ipairs(ARGV) do redis.call('SET', key, 'done') end";
  await redis.eval(script, 1, KEYS[0] ?? "", ...KEYS);
  expect(await redis.mget(KEYS)).toEqual(KEYS.map(() => "done"));
});

test("a cluster client that asks every master counts each key once", async () => {
  const client = new Cluster([{ host: "127.0.0.1", port: cluster.clientPort(0) }]);
  onTestFinished(() => client.disconnect());
  await client.ping();
  const counts = await Promise.all(client.nodes("master").map((master) => master.dbsize()));
  expect(counts.reduce((sum, count) => sum + count)).toBe(KEYS.length);
});

test("a manifest without the field changes no table, and a restore follows its source", async () => {
  await connect("wide").mset(pairsOf(1));
  expect(await cluster.pika("backup", "create", "all", "--wait")).toMatchObject({ code: 0 });
  const restoreOf = (table: string) => `access: Open, restore: {table: ${table}, backup: all}`;
  const tables = {
    default: ["", "Together"],
    wide: ["", "Spread"],
    copy: [restoreOf("default"), "Together"],
    ledger: [`consistency: Consistent, ${restoreOf("default")}`, "Together"],
    named: [`leaders: Spread, ${restoreOf("default")}`, "Spread"],
    "wide-copy": [restoreOf("wide"), "Spread"],
  };
  const file = write(...Object.entries(tables).map(([name, [fields]]) => tableText(name, fields)));
  // The second pass sends the same manifests after the restores have ended.
  for (let pass = 0; pass < 2; pass++) {
    expect(await cluster.apply(file, ["--wait"])).toMatchObject({ code: 0 });
    for (const [name, [, leaders]] of Object.entries(tables)) {
      expect([name, await leadersOf(name), await connect(name).dbsize()]).toEqual([name, leaders, KEYS.length]);
      if (leaders === "Together") expect(await countLeaders(name)).toBe(1);
    }
  }
  expect(await connect("copy").multi().mget(KEYS).exec()).toEqual([[null, KEYS.map(() => "done")]]);
  const { events } = await cluster.askManagers((client) => client.events());
  expect(events.filter(({ text }) => text.startsWith("deleted"))).toEqual([]);
}, 180_000);

test("the managers do not replace the target of a restore while it has keys", async () => {
  const stuck = tableText("stuck", "access: Open, restore: {table: absent}");
  expect(await cluster.apply(write(tableText("default"), stuck))).toMatchObject({ code: 0 });
  const redis = cluster.client(0, { username: "stuck", password: "any", enableReadyCheck: false });
  await redis.call("PKRESTORE", "BEGIN");
  await redis.set("key", "value");
  const counts = { doneSlots: 0, totalSlots: 0, doneBytes: 0, totalBytes: 0, keyCount: 0, bytesPerSecond: 0 };
  const report = () =>
    redis.call("PKRESTORE", "REPORT", JSON.stringify({ ...counts, leaders: "Together" })).catch(String);
  const reply = await eventually(report, (text) => !String(text).includes("TRYAGAIN"));
  expect([reply, await redis.get("key")]).toEqual([expect.stringContaining("has keys"), "value"]);
}, 120_000);
