/**
 * Tests examples/application.yaml as the manual uses it, on real processes.
 * Covers users, password rotation, quotas, a cache table and a failover.
 */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import type { TableReply } from "../../node/meta/api/manager-api.ts";
import { PAUSED_DETECTION_SECONDS } from "../support/processes/detection.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { ROOT } from "../support/processes/program.ts";
import { waitFor } from "../support/wait-for.ts";

const NODES = [0, 1, 2];
const MAX_BYTES = 1024 * 1024;
const VALUE = "v".repeat(2000);
const READER_RULES = "+@read +@connection -@dangerous +info ~app:*";
const POLL = { timeout: 60_000 };
/** The longest time that ACL SETUSER waits for the other nodes before it replies. */
const NODE_WAIT_MS = 1000;
/** `ledger` has the same spec as `app`, except that it is a consistent table. */
const TABLES = ["app", "ledger"];

const cluster = await LocalClusterProcess.create("shop", 3);
let manifest = withLedger(
  readFileSync(join(ROOT, "examples/application.yaml"), "utf8")
    .replaceAll(/maxBytes: \dGi/g, "maxBytes: 1Mi")
    .replace(/^spec:\n/m, `$&  failover: {detectionSeconds: ${PAUSED_DETECTION_SECONDS}}\n`),
);

function withLedger(example: string): string {
  const app = example.split("---\n").find((text) => text.includes("name: app\n")) ?? "";
  const ledger = app.replace("name: app\n", "name: ledger\n").replaceAll("Secret: app-", "Secret: ledger-");
  return example.replace(app, `${app}---\n${ledger}  consistency: Consistent\n`);
}

async function applyEdit(edit: (text: string) => string): Promise<void> {
  manifest = edit(manifest);
  expect(await cluster.apply(cluster.write("shop.yaml", manifest))).toMatchObject({ code: 0, stderr: "" });
}

function connect(node: number, username: string, password: string): Redis {
  return cluster.client(node, { username, password });
}

/**
 * Runs ACL SETUSER, and expects `check` to pass immediately.
 * If the command may have timed out waiting for a slow node, `check` is retried until it passes.
 */
async function expectAfterSetUser(redis: Redis, words: readonly string[], check: () => Promise<void>): Promise<void> {
  const startMs = performance.now();
  expect(await redis.call("ACL", "SETUSER", ...words)).toBe("OK");
  if (performance.now() - startMs < NODE_WAIT_MS) await check();
  else await waitFor(() => check().then(() => true));
}

/** Sends a command, and returns its reply or its error message. */
function ask(redis: Redis, name: string, ...args: string[]): Promise<unknown> {
  return redis.call(name, ...args).catch((error: Error) => error.message);
}

async function tryLogin(node: number, username: string, password: string): Promise<unknown> {
  const redis = connect(node, username, password);
  return await ask(redis, "PING").finally(() => redis.disconnect());
}

function describeTable(name: string): Promise<TableReply> {
  return cluster.askManagers((client) => client.table(name));
}

/** Writes three times as much data as the quota allows, and returns the errors. */
async function overfill(redis: Redis, prefix: string): Promise<unknown[]> {
  const replies: unknown[] = [];
  while (replies.length * VALUE.length < 3 * MAX_BYTES) {
    const keys = Array.from({ length: 20 }, (_, i) => `${prefix}:${replies.length + i}`);
    replies.push(...(await Promise.all(keys.map((key) => ask(redis, "SET", key, VALUE)))));
  }
  return replies.filter((reply) => reply !== "OK");
}

async function expectRules(nodes: readonly number[], password: string): Promise<void> {
  for (const [table, node] of TABLES.flatMap((name) => nodes.map((number) => [name, number] as const))) {
    const reader = connect(node, `${table}_reader`, password);
    expect(await reader.get("app:name")).toBe(table);
    expect(await ask(reader, "GET", "secret")).toMatch(/^NOPERM .*key/);
    expect(await ask(reader, "SET", "app:name", "x")).toMatch(/^NOPERM .*'set'/);
    expect(await ask(reader, "SELECT", "cache")).not.toBe("OK");
  }
}

beforeAll(async () => {
  const started = await cluster.up(cluster.write("shop.yaml", manifest));
  expect(started).toMatchObject({ code: 0, stdout: expect.stringContaining("--user app_reader") });
  for (const table of TABLES) await connect(0, table, "trial-app").mset("app:name", table, "secret", "s");
});

afterAll(() => cluster.remove());

test("the application sees a standalone Redis 7.4, and every node enforces the rules of its read-only user", async () => {
  const reader = new Redis(readFileSync(join(cluster.dataDir, "shop/bindings/app-reader-connection/uri"), "utf8"));
  onTestFinished(() => reader.disconnect());
  expect(await reader.get("app:name")).toBe("app");
  expect(await reader.info()).toMatch(/^redis_version:7\.4.*^redis_mode:standalone.*^cluster_enabled:0/ms);
  const app = connect(1, "app", "trial-app");
  await app.multi().zadd("scores", "9.9", "a").set("other", "1").exec();
  expect(await app.zscore("scores", "a")).toBe("9.9");
  await expectRules(NODES, "trial-reader");
});

test("rotating passwords refuses no login, and closes only the connections that still use an old password at the end", async () => {
  const logins = Object.entries({ app: "trial-app", app_reader: "trial-reader" });
  const kept = logins.map(([name, password]) => connect(2, name, password));
  const applyWhile = async (suffix: string, edit: (text: string) => string) => {
    let isApplied = false;
    const applied = applyEdit(edit).finally(() => (isApplied = true));
    for (let i = 0; !isApplied; i++)
      for (const [name, password] of logins) expect(await tryLogin(i % 3, name, `${password}${suffix}`)).toBe("PONG");
    await applied;
  };
  await applyWhile("", (text) => text.replaceAll(/^ {2}(app|reader): (.*)$/gm, "  $1: $2-2\n  $1-previous: $2"));
  for (const redis of kept) expect(await redis.get("app:name")).toBe("app");
  const moved = logins.map(([name, password]) => connect(2, name, `${password}-2`));
  const readIds = () => Promise.all(moved.map((redis) => redis.call("HELLO")));
  const ids = await readIds();
  const closed = kept.map((redis) => new Promise((resolve) => redis.once("close", resolve)));
  await applyWhile("-2", (text) => text.replaceAll(/^ {2}\w+-previous: .*\n/gm, ""));
  for (const [name, password] of logins) expect(await tryLogin(1, name, password)).not.toBe("PONG");
  await Promise.all(closed);
  for (const redis of kept) redis.disconnect();
  expect(await readIds()).toEqual(ids);
});

test("ACL SETUSER takes effect on all nodes before it replies, and ACL DELUSER closes the user's connections", async () => {
  for (const table of TABLES) {
    const [owner, login] = [connect(0, table, "trial-app-2"), `${table}_temporary`];
    let connections: Redis[] = [];
    await expectAfterSetUser(owner, [login, "on", ">pw", "+@all", "~*"], async () => {
      connections = NODES.map((node) => connect(node, login, "pw"));
      for (const redis of connections) expect(await redis.get("secret")).toBe("s");
    });
    await expectAfterSetUser(owner, [login, "-get"], async () => {
      for (const redis of connections) expect(await ask(redis, "GET", "secret")).toMatch(/^NOPERM/);
    });
    expect(await owner.acl("DELUSER", login)).toBe(1);
    await expect.poll(() => connections.map(({ status }) => status), POLL).toEqual(["end", "end", "end"]);
    expect(await ask(owner, "ACL", "SETUSER", `${table}_reader`, "+set")).toContain("declared");
    await owner.acl("SETUSER", `${table}_job`, "on", ">job-password", "+@all", "~job:*");
  }
});

test("pika apply refuses an invalid ACL rule and names its field, and the table keeps its old rules", async () => {
  const refused = await cluster.apply(cluster.write("bad.yaml", manifest.replace("+@read", "+@raed")));
  expect(refused).toMatchObject({ code: 1, stderr: expect.stringMatching(/spec\.users\.0\.rules: .*\+@raed/) });
  await expectRules([1], "trial-reader-2");
});

test("at its size quota, a table refuses writes with OOM, unless it has an eviction policy", async () => {
  for (const table of TABLES) {
    const app = connect(1, table, "trial-app-2");
    const errors = await overfill(app, "fill");
    expect(new Set(errors.map((error) => String(error).slice(0, 3)))).toEqual(new Set(["OOM"]));
    expect([await app.get("fill:0"), await app.del("secret")]).toEqual([VALUE, 1]);
    await expect.poll(async () => (await describeTable(table)).quota?.isFull, POLL).toBe(true);
    // Poll for the size too. Any node's heartbeat can report that the table is full, but only the leader's reports its size.
    await expect.poll(async () => Math.abs((await describeTable(table)).bytes / MAX_BYTES - 1), POLL).toBeLessThan(0.1);
  }
  expect(await overfill(connect(2, "cache", "trial-cache"), "first")).toEqual([]);
  const isWithin = ({ bytes, quota }: TableReply) => bytes < 1.1 * MAX_BYTES && (quota?.evictedKeys ?? 0) > 900;
  await expect.poll(() => describeTable("cache"), POLL).toSatisfy(isWithin);
  await expect
    .poll(async () => (await cluster.status()).stdout, POLL)
    .toMatch(/^app +full .*^cache +ok .*allkeys-lru.*^app_job +ACL SETUSER/ms);
});

test("a lower quota that would evict most of a cache applies only with the confirm-eviction annotation", async () => {
  const slip = manifest.replace(/maxBytes: 1Mi(?=\n +evictionPolicy)/, "maxBytes: 0.25Mi");
  expect(await cluster.apply(cluster.write("slip.yaml", slip), ["--wait"])).toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/table cache: .* would evict about 7\d % .*confirm-eviction: "256Ki"/),
  });
  expect((await describeTable("cache")).spec.quota?.maxBytes).toBe(MAX_BYTES);
  expect((await cluster.status()).stdout).toContain("confirm-eviction");
  const confirmed = slip.replace("  name: cache\n", "$&  annotations: {pika.io/confirm-eviction: 0.25Mi}\n");
  expect(await cluster.apply(cluster.write("slip.yaml", confirmed))).toMatchObject({ code: 0 });
  await expect.poll(async () => (await describeTable("cache")).bytes, POLL).toBeLessThan(0.3 * MAX_BYTES);
  // The manager records the start of the evictions one round after the heartbeat that reported the size, so poll for it.
  await expect.poll(async () => (await describeTable("cache")).quota?.evictionStartMs, POLL).toBeDefined();
  await applyEdit((text) => text);
});

test("users and quotas are still enforced after a failover, and changed rules apply to open connections", async () => {
  await cluster.ready();
  const [[lost] = []] = await cluster.holdersOf("app");
  const survivors = NODES.filter((node) => node !== lost);
  const [one = 0, other = 0] = survivors;
  const resume = cluster.pause(`node-${lost}`);
  try {
    const isTakenOver = async () => (await cluster.ask()).incidents?.some(({ kind }) => kind === "Failover");
    await expect.poll(isTakenOver, POLL).toBe(true);
    await expectRules(survivors, "trial-reader-2");
    for (const table of TABLES) {
      const app = connect(one, table, "trial-app-2");
      expect((await overfill(app, "more")).length * VALUE.length).toBeGreaterThan(2.8 * MAX_BYTES);
      await expectAfterSetUser(app, [`${table}_job`, "~app:*"], async () => {
        expect(await connect(other, `${table}_job`, "job-password").get("app:name")).toBe(table);
      });
    }
    const cache = connect(other, "cache", "trial-cache");
    expect(await overfill(cache, "second")).toEqual([]);
    await expect.poll(async () => (await cache.dbsize()) * VALUE.length, POLL).toBeLessThan(1.1 * MAX_BYTES);
  } finally {
    resume();
  }
  await cluster.ready();
  const [readers = [], auditors = []] = TABLES.map((table) =>
    NODES.map((node) => connect(node, `${table}_reader`, "trial-reader-2")),
  );
  await Promise.all([...readers, ...auditors].map((redis) => redis.ping()));
  await applyEdit((text) =>
    text.replace(READER_RULES, "+ping ~app:*").replace(/(name: ledger\n.*?- name: )reader/s, "$1auditor"),
  );
  for (const reader of readers) expect(await ask(reader, "GET", "app:name")).toMatch(/^NOPERM/);
  await expect.poll(() => auditors.map(({ status }) => status), POLL).toEqual(["end", "end", "end"]);
});

test("users created by ACL SETUSER survive a restart, and their passwords are not stored in clear text", async () => {
  await cluster.down();
  expect(await cluster.up(cluster.write("shop.yaml", manifest))).toMatchObject({ code: 0 });
  for (const table of TABLES) expect(await connect(2, `${table}_job`, "job-password").get("app:name")).toBe(table);
  const stored = readFileSync(join(cluster.dataOf("node-0"), "topology.json"), "utf8");
  expect([stored.includes('"job"'), stored.includes("job-password")]).toEqual([true, false]);
});
