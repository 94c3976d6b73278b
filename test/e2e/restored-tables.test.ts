/**
 * Restores values of every storage format by `spec.restore`, into tables of several shapes.
 * Each test builds on the state that the previous one left.
 */

import { hash, randomBytes } from "node:crypto";
import { globSync, renameSync } from "node:fs";
import { fileURLToPath } from "node:url";
import type { Redis } from "ioredis";
import { afterAll, beforeAll, expect, test } from "vitest";
import { present } from "../../node/base/assert.ts";
import { hashLayout, slotOf } from "../../node/meta/slot.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { eventually, waitFor } from "../support/wait-for.ts";

const SLOTS = 4;
const PASSWORD = "secret";
const LIBRARY = "#!lua name=shop\nredis.register_function('answer', function() return 42 end)";
const FAR_MS = 4_000_000_000_000;
const DATABASES = [0, 3, 5];
const READS: Readonly<Record<string, (key: string) => string[]>> = {
  string: (key) => ["get", key],
  list: (key) => ["lrange", key, "0", "-1"],
  set: (key) => ["sort", key, "ALPHA"],
  zset: (key) => ["zrange", key, "0", "-1", "WITHSCORES"],
  stream: (key) => ["xrange", key, "-", "+"],
  hash: (key) => ["hmget", key, ...numbers(600)],
};

let cluster: LocalClusterProcess;
/** The specs of the tables other than `orders`, by table name. */
const tables: Record<string, object> = {};
let expected: Awaited<ReturnType<typeof describeTable>>;

function numbers(count: number): string[] {
  return Array.from({ length: count }, (_, i) => String(i));
}

function tagOf(slot: number): string {
  const tags = numbers(100).map((i) => `{${i}}`);
  return present(
    tags.find((tag) => slotOf(Buffer.from(tag), 0, tag.length, hashLayout(SLOTS)) === slot),
    "a tag",
  );
}

function writeManifest(isArchived = true): string {
  const object = (kind: string, name: string, rest: object) =>
    JSON.stringify({ apiVersion: kind === "Secret" ? "v1" : "pika.io/v1alpha1", kind, metadata: { name }, ...rest });
  const backup = isArchived ? { url: cluster.archiveUrl, tables: ["orders", "copied"] } : undefined;
  const common = {
    clusterRef: { name: "copies" },
    slots: SLOTS,
    passwordSecretRef: { name: "login", key: "password" },
  };
  const documents = [
    object("PikaCluster", "copies", { spec: { nodes: { replicas: 3 }, backup } }),
    object("Secret", "login", { stringData: { password: PASSWORD } }),
    ...Object.entries({ orders: { leaders: "Together" }, ...tables }).map(([name, spec]) =>
      object("PikaTable", name, { spec: { ...common, ...spec } }),
    ),
  ];
  return cluster.writeManifest(documents.join("\n---\n"));
}

function connect(table: string, db = 0, node = 0): Redis {
  return cluster.client(node, { username: table, password: PASSWORD, db, enableReadyCheck: false });
}

async function declare(name: string, spec: object = {}, restore: object = {}): Promise<void> {
  tables[name] = { leaders: "Spread", ...spec, restore: { table: "orders", backup: "full", ...restore } };
  expect(await cluster.apply(writeManifest())).toMatchObject({ code: 0 });
}

/** Waits until the table is restored, and returns the restore's output. */
async function restored(name: string): Promise<string> {
  await eventually(
    async () => cluster.log(`restore-${name}`),
    (log) => /^restored \d/m.test(log),
    120_000,
  );
  return cluster.log(`restore-${name}`);
}

/** Returns everything that clients and the status can see of a table's data. */
async function describeTable(name: string) {
  const keys: Record<string, unknown> = {};
  for (const db of DATABASES) {
    const redis = connect(name, db);
    const describeKey = async (key: string) => {
      const type = await redis.type(key);
      const [command = "", ...words] = present(READS[type], `a read of a ${type}`)(key);
      const fieldTimes = type === "hash" && (await redis.call("HPEXPIRETIME", key, "FIELDS", 3, 0, 1, 2));
      const digest = hash("sha1", JSON.stringify(await redis.call(command, ...words)));
      keys[`${db} ${key}`] = [digest, await redis.call("PEXPIRETIME", key), fieldTimes];
    };
    await Promise.all((await redis.keys("*")).map(describeKey));
  }
  const redis = connect(name);
  const { restore } = await cluster.askManagers((client) => client.table(name));
  const counts = (await redis.info("keyspace")).match(/^db\d+:keys=\d+,expires=\d+/gm);
  return { keys, counts, answer: await redis.call("FCALL", "answer", 0), keyCount: restore?.progress?.keyCount };
}

/** Writes values in every storage format to one slot. The keys named `brief` expire at `briefMs`. */
async function fill(redis: Redis, tag: string, briefMs: number): Promise<void> {
  const writes = redis.pipeline().set(`${tag}long`, "x".repeat(100_000)).set(`${tag}late`, "v", "PXAT", FAR_MS);
  for (const count of [3, 120, 600]) {
    const elements = numbers(count);
    const pairs = elements.flatMap((i) => [i, i.padEnd(20, ".")]);
    writes.rpush(`${tag}list${count}`, ...pairs).sadd(`${tag}set${count}`, ...pairs);
    writes.zadd(`${tag}zset${count}`, ...pairs.map((word, i) => (i % 2 === 0 ? word : `m${word}`)));
    for (const i of elements) writes.xadd(`${tag}stream${count}`, `1-${Number(i) + 1}`, "field", i);
    for (const name of ["hash", "fields", "brief-field", "brief"]) writes.hset(`${tag}${name}${count}`, ...pairs);
    writes.call("HPEXPIREAT", `${tag}fields${count}`, FAR_MS, "FIELDS", 1, 1);
    writes.call("HPEXPIREAT", `${tag}brief-field${count}`, briefMs, "FIELDS", 1, 1);
    writes.pexpireat(`${tag}brief${count}`, briefMs);
  }
  expect((await writes.exec())?.filter(([error]) => error !== null)).toEqual([]);
}

beforeAll(async () => {
  cluster = await LocalClusterProcess.create("copies", 3);
  expect(await cluster.up(writeManifest(false))).toMatchObject({ code: 0, stderr: "" });
  const [orders, third, fifth] = DATABASES.map((db) => connect("orders", db)) as [Redis, Redis, Redis];
  const [quiet, overwritten, replayed, other] = [0, 1, 2, 3].map(tagOf) as [string, string, string, string];
  await orders.pipeline(numbers(1200).map((i) => ["set", `filler-${i}`, randomBytes(7500).toString("hex")])).exec();
  const briefMs = Date.now() + 15_000;
  for (const tag of [quiet, overwritten, replayed]) await fill(orders, tag, briefMs);
  await fill(third, other, briefMs);
  await orders.call("FUNCTION", "LOAD", LIBRARY);
  expect(await cluster.apply(writeManifest())).toMatchObject({ code: 0 });
  await waitFor(() => cluster.log("archiver").includes("base copy complete"), { timeoutMs: 60_000 });

  await orders.set(`${overwritten}list600`, "now a string");
  await orders.set(`${overwritten}new`, "y".repeat(50_000));
  await orders.del(`${overwritten}hash600`, `${overwritten}set3`);
  await fifth.set(`${overwritten}late`, "v", "PXAT", FAR_MS);
  await fifth.set(`${overwritten}large`, "z".repeat(50_000));
  await orders.multi().rpush(`${replayed}list600`, "last").spop(`${replayed}set600`, 10).exec();
  await orders.rename(`${replayed}zset600`, `${replayed}renamed`);
  await orders.move(`${replayed}hash3`, 5);
  expect(await cluster.pika("backup", "create", "full", "--wait")).toMatchObject({ code: 0, stderr: "" });
  await waitFor(() => Date.now() > briefMs, { timeoutMs: 60_000 });
});

afterAll(() => cluster.remove());

test("a restore gives the source's contents, whatever the target's slot count", async () => {
  await declare("resharded", { slots: 2 });
  const resharded = await restored("resharded");
  await declare("copied");
  const copied = await restored("copied");
  const resultOf = (log: string) => log.match(/^(left out|restored) .*/gm);
  expect(resultOf(copied)).toEqual(resultOf(resharded));
  expected = await describeTable("resharded");
  expect(expected.keys).toEqual((await describeTable("orders")).keys);
  expect(await describeTable("copied")).toEqual(expected);
  expect(await cluster.pika("verify", "copied")).toMatchObject({ code: 0 });
});

test("a restored table can be archived, accepts writes, and expires its keys", async () => {
  expect(await cluster.pika("backup", "create", "again", "--wait")).toMatchObject({ code: 0, stderr: "" });
  await declare("second", { leaders: "Together" }, { table: "copied", backup: "again" });
  await restored("second");
  expect(await describeTable("second")).toEqual(expected);
  const [redis, tag] = [connect("second"), tagOf(0)];
  const keyCount = await redis.dbsize();
  await redis.rpush(`${tag}another`, ...numbers(2000));
  await redis.pexpire(`${tag}late`, 1);
  await eventually(
    () => redis.dbsize(),
    (count) => count === keyCount,
  );
  expect(await redis.hlen(`${tag}hash600`)).toBe(600);
  expect(await cluster.pika("verify", "second")).toMatchObject({ code: 0 });
});

test("a restore fills a table that lives on a different node than the restore's URL names", async () => {
  await declare("single", { replicas: 1, placement: { nodes: ["copies-nodes-2"] } });
  await restored("single");
  expect(await describeTable("single")).toEqual(expected);
});

test("a restore fills a consistent table, and can drop expiries", async () => {
  await declare("voted", { consistency: "Consistent", replicas: 3 });
  await restored("voted");
  expect(await describeTable("voted")).toEqual(expected);
  await declare("lasting", { replicas: 1 }, { expiries: "Drop" });
  await restored("lasting");
  expect(await connect("lasting").ttl(`${tagOf(0)}late`)).toBe(-1);
});

/** Hides a part of the last slot's base copy, and lets a restore fail there. Returns a function that repairs the archive. */
async function interrupt(name: string, spec: object = {}): Promise<() => void> {
  const { id } = await cluster.askManagers((client) => client.table("orders"));
  const parts = globSync(`${fileURLToPath(cluster.archiveUrl)}/*/${id}-*/**/000000`).sort();
  const part = present(parts.at(-1), "a part of the last slot");
  renameSync(part, `${part}.moved`);
  await declare(name, spec);
  await waitFor(
    () => cluster.pidOf(`restore-${name}`) === undefined && cluster.log(`restore-${name}`).includes("not finished"),
    { timeoutMs: 60_000 },
  );
  await expect(connect(name).get("filler-1")).rejects.toThrow(/^LOADING/);
  return () => renameSync(`${part}.moved`, part);
}

test("an interrupted restore resumes after the table's leader was killed", async () => {
  const repair = await interrupt("resumed", { leaders: "Together" });
  repair();
  await cluster.kill(`node-${(await cluster.holdersOf("resumed"))[0]?.[0]}`);
  await cluster.ready();
  await declare("resumed", { leaders: "Together" });
  expect(await restored("resumed")).toMatch(/resuming an unfinished restore, which has done [1-3] of 4/);
  expect(await describeTable("resumed")).toEqual(expected);
  expect(await cluster.pika("verify", "resumed")).toMatchObject({ code: 0 });
});

test("an interrupted restore resumes after the table has got a quota", async () => {
  const repair = await interrupt("limited");
  repair();
  await declare("limited", { quota: { maxBytes: "1Gi" } });
  expect(await restored("limited")).toContain("resuming an unfinished restore");
  expect(await describeTable("limited")).toEqual(expected);
});
