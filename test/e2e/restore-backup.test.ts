/**
 * Tests the `pika restore` command, from a real archive of a Range table into tables with other layouts.
 * The restore and a node of the target are killed along the way.
 */

import { mkdirSync, readdirSync } from "node:fs";
import { join } from "node:path";
import type { Redis } from "ioredis";
import { afterAll, beforeAll, expect, test } from "vitest";
import { markMoment } from "../support/backup/archived-node.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { PikaProcess } from "../support/processes/pika-process.ts";
import { eventually, waitFor } from "../support/wait-for.ts";

const ACCOUNTS = Array.from({ length: 50 }, (_, i) => `account-${i}`);
const FILLERS = Array.from({ length: 5000 }, (_, i) => `filler-${i}`);
const LIST_LENGTH = 3000;
const KEY_COUNT = ACCOUNTS.length + FILLERS.length + 1;
const LIBRARY = "#!lua name=bank\nredis.register_function('answer', function() return 42 end)";
const SPLIT_KEYS = ["account-3", "filler-1", "filler-13", "filler-16", "filler-3", "filler-7"];
const TABLES = {
  orders: `distribution: Range, splitKeys: ${JSON.stringify(SPLIT_KEYS)}, leaders: Together`,
  spread: "slots: 32, leaders: Spread",
  redirected: "slots: 4, leaders: Spread, clientRouting: Redirect, consistency: Consistent, replicas: 3",
};

/** A quota that slows `pika restore` down, so that it would take most of a minute. */
const SLOW = "quota: {maxOpsPerSecond: 100}";

const manifest = (url: string, ofSpread = "") => `
apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata: {name: restores}
spec:
  nodes: {replicas: 3}
  backup: {url: "${url}", tables: [orders]}
${Object.entries(TABLES)
  .map(
    ([name, spec]) => `---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: {name: ${name}}
spec: {clusterRef: {name: restores}, ${spec}, ${name === "spread" ? ofSpread : ""}}`,
  )
  .join("\n")}
`;

let cluster: LocalClusterProcess;
let scratchDir: string;
let beforeFlush: string;
let balances: (string | null)[];

function connect(table: string): Redis {
  return cluster.client(0, { username: table, password: "any", enableReadyCheck: false });
}

function startRestore(table: string, ...flags: readonly string[]) {
  const target = `redis://${table}:any@127.0.0.1:${cluster.clientPort(0)}`;
  const archive = ["--url", cluster.archiveUrl, "--table", "orders", "--scratch-dir", scratchDir];
  const child = new PikaProcess(["restore", ...archive, ...flags, target]);
  return { child, ended: child.ended().then((code) => ({ code, output: child.output })) };
}

async function expectOrders(redis: Redis): Promise<void> {
  expect(await redis.dbsize()).toBe(KEY_COUNT);
  expect(await redis.mget(ACCOUNTS)).toEqual(balances);
  const sample = FILLERS.filter((_, i) => i % 97 === 0);
  expect(await redis.mget(sample)).toEqual(sample.map((key) => key.padEnd(1000, ".")));
}

beforeAll(async () => {
  cluster = await LocalClusterProcess.create("restores", 3);
  scratchDir = join(cluster.dataDir, "scratch");
  mkdirSync(scratchDir);
  const file = cluster.writeManifest(manifest(cluster.archiveUrl, SLOW));
  expect(await cluster.up(file)).toMatchObject({ code: 0, stderr: "" });
  await cluster.restorable(1);
  const orders = connect("orders");
  await orders.pipeline(FILLERS.map((key) => ["set", key, key.padEnd(1000, ".")])).exec();
  await orders.rpush("list", ...Array.from({ length: LIST_LENGTH }, (_, i) => String(i).padEnd(1000, ".")));
  await orders.call("FUNCTION", "LOAD", LIBRARY);
  for (let i = 0; i < 200; i++) {
    const [from, to] = [ACCOUNTS[i % 50] as string, ACCOUNTS[(7 * i + 3) % 50] as string];
    await orders.multi().decrby(from, i).incrby(to, i).exec();
  }
  balances = await orders.mget(ACCOUNTS);
  beforeFlush = new Date(await markMoment()).toISOString();
  expect(await cluster.pika("backup", "create", "full", "--wait")).toMatchObject({ code: 0, stderr: "" });
  const flushMs = Date.now();
  await orders.flushall();
  await cluster.restorable(flushMs);
});

afterAll(() => cluster.remove());

test("pika restore keeps clients out of the table, resumes after it is killed, and survives a node's crash", async () => {
  const [client, insider] = [connect("spread"), connect("spread")];
  const killed = startRestore("spread", "--time", beforeFlush);
  await waitFor(async () => (await client.call("PKRESTORE", "STATE")) === "restoring", { timeoutMs: 60_000 });
  await insider.call("PKRESTORE", "BEGIN");
  await waitFor(async () => (await insider.dbsize()) > 1, { timeoutMs: 60_000 });
  killed.child.signal("SIGKILL");
  await killed.ended;
  await expect(client.get("filler-1")).rejects.toThrow(/^LOADING/);
  expect(await startRestore("spread").ended).toEqual({
    code: 2,
    output: expect.stringContaining("unfinished restore of"),
  });

  const keyCount = await insider.dbsize();
  const resumed = startRestore("spread", "--time", beforeFlush);
  await waitFor(async () => (await insider.dbsize()) > keyCount, { timeoutMs: 60_000 });
  await cluster.kill("node-1");
  expect(await cluster.apply(cluster.writeManifest(manifest(cluster.archiveUrl)))).toMatchObject({ code: 0 });
  const { code, output } = await resumed.ended;
  expect({ code, output }).toEqual({ code: 0, output: expect.stringContaining("resuming an unfinished restore") });
  expect(output).toContain(`restored 5,051 keys and 1 function library as of ${beforeFlush}`);
  await cluster.ready();
  await eventually(() => client.ping().then(() => client.dbsize()), Boolean);
  await expectOrders(client);
  expect(await client.llen("list")).toBe(LIST_LENGTH);
  expect(await client.call("FCALL", "answer", 0)).toBe(42);
  expect(readdirSync(scratchDir)).toEqual([]);

  expect(await startRestore("spread", "--once").ended).toMatchObject({ code: 0 });
  expect(await startRestore("spread").ended).toEqual({ code: 2, output: expect.stringContaining("has keys") });
});

test("pika restore fills a consistent table that answers MOVED, and reports its progress to the manager", async () => {
  const { code, output } = await startRestore("redirected", "--time", beforeFlush).ended;
  expect({ code, output }).toEqual({ code: 0, output: expect.stringContaining("restored 5,051 keys") });
  await expectOrders(connect("redirected"));
  const { restore } = await cluster.askManagers((client) => client.table("redirected"));
  const progress = { timeMs: Date.parse(beforeFlush), doneSlots: SPLIT_KEYS.length + 1, keyCount: KEY_COUNT };
  expect(restore).toMatchObject({ state: "restored", progress });
});

test("a restore that fails before its first write leaves the table open, and a later restore from a named backup succeeds", async () => {
  const orders = connect("orders");
  const failed = await startRestore("orders", "--scratch-dir", join(cluster.secretFile, "below")).ended;
  expect(failed).toEqual({ code: 1, output: expect.stringContaining("cannot use the scratch directory") });
  expect(await orders.dbsize()).toBe(0);
  expect(await startRestore("orders", "--backup", "full").ended).toMatchObject({ code: 0 });
  await expectOrders(orders);
  expect(await orders.keys("account-*")).toEqual(ACCOUNTS.toSorted());
  const listed = JSON.parse((await cluster.pika("backup", "list", "-o", "json")).stdout);
  expect(listed.clusters[0].tables).toMatchObject([{ distribution: "Range", splitKeys: SPLIT_KEYS }]);
});
