/**
 * Checks that real clients with default settings can log in with only a combined password (`pika~<login>~<password>`).
 * The table `default` needs no password, and must not receive their writes.
 */

import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { Cluster, Redis } from "ioredis";
import { afterAll, beforeAll, expect, test } from "vitest";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { folderOf, installClient } from "./clients.ts";

const HOST = "127.0.0.1";
const NODE_COUNT = 3;
const TIMEOUT_MS = 180_000;
/** The table or user name with which each connection mode logs in. */
const LOGINS = { plain: "orders", url: "orders_app", cluster: "sharded", sentinel: "single" } as const;
type Mode = keyof typeof LOGINS;
/** Increments the key `count`, and resolves to the client's output. */
type Increment = (mode: Mode, port: number, password: string) => Promise<string>;

async function run(program: string, ...args: readonly (string | number)[]): Promise<string> {
  return (await promisify(execFile)(program, args.map(String), { timeout: 60_000 })).stdout.trim();
}

const CLIENTS: Readonly<Record<string, Increment>> = {
  async "redis-cli"(mode, port, password) {
    if (mode === "url") return await run("redis-cli", "-u", `redis://:${password}@${HOST}:${port}`, "INCR", "count");
    const ask = (at: number | string, ...words: string[]) =>
      run("redis-cli", "-h", HOST, "-p", at, "-a", password, ...words);
    if (mode !== "sentinel") return await ask(port, ...(mode === "cluster" ? ["-c"] : []), "INCR", "count");
    const [, masterPort = ""] = (await ask(port, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "single")).split("\n");
    return await ask(masterPort, "INCR", "count");
  },
  "redis-py": (...args) =>
    run(join(folderOf("python"), "venv/bin/python"), join(folderOf("python"), "logins.py"), ...args),
  "go-redis": (...args) => run(join(folderOf("go"), "bin/logins"), ...args),
  async ioredis(mode, port, password) {
    const address = { host: HOST, port };
    const client = {
      plain: () => new Redis({ ...address, password }),
      url: () => new Redis(`redis://:${password}@${HOST}:${port}`),
      cluster: () => new Cluster([address], { redisOptions: { password } }),
      sentinel: () => new Redis({ name: "single", sentinels: [address], sentinelPassword: password, password }),
    }[mode]();
    return String(await Promise.race([client.incr("count"), once(client, "error")]).finally(() => client.disconnect()));
  },
};

let cluster: LocalClusterProcess;
let turn = 0;
const nextPort = () => cluster.clientPort(turn++ % NODE_COUNT);
const secretOf = (login: string) => login.replace("_", "-");
const readCombined = (login: string) =>
  readFileSync(join(cluster.dataDir, "logins/bindings", secretOf(login), "combined-password"), "utf8");

function writeManifest(stringData: Readonly<Record<string, string>>): string {
  const login = (name: string) => ({
    passwordSecretRef: { name: "passwords", key: "k" },
    connectionSecret: secretOf(name),
  });
  const tables = {
    default: { slots: 1 },
    orders: { slots: 4, ...login("orders"), users: [{ name: "app", rules: "+@all ~*", ...login("orders_app") }] },
    sharded: { slots: 4, clientRouting: "Redirect", ...login("sharded") },
    single: { slots: 1, leaders: "Together", clientRouting: "Standalone", ...login("single") },
  };
  const secret = { apiVersion: "v1", kind: "Secret", metadata: { name: "passwords" }, stringData };
  return cluster.writeManifest(
    `${cluster.manifestOf({ nodes: { replicas: NODE_COUNT } }, tables)}\n---\n${JSON.stringify(secret)}`,
  );
}

beforeAll(async () => {
  for (const client of ["redis-py", "go-redis"] as const) installClient(client, () => undefined);
  cluster = await LocalClusterProcess.create("logins", NODE_COUNT);
  const { code, stderr } = await cluster.up(writeManifest({ k: "old~1" }));
  expect(code, stderr).toBe(0);
  await cluster.ready();
}, 600_000);
afterAll(() => cluster?.remove(), TIMEOUT_MS);

/** The expected value of `count` in each table. */
const counts = new Map<string, number>();

async function expectAllToLogIn(passwordOf: (login: string) => string): Promise<void> {
  for (const [name, increment] of Object.entries(CLIENTS)) {
    for (const [mode, login] of Object.entries(LOGINS) as [Mode, string][]) {
      const [table = ""] = login.split("_");
      counts.set(table, (counts.get(table) ?? 0) + 1);
      expect(await increment(mode, nextPort(), passwordOf(login)), `${name}, ${mode}`).toBe(`${counts.get(table)}`);
    }
  }
  expect(await cluster.client(0).dbsize()).toBe(0);
}

test("each client logs in by a setting, by a URL, in cluster mode and through Sentinel", {
  timeout: TIMEOUT_MS,
}, async () => {
  await expectAllToLogIn(readCombined);
});

test("during a rotation, the old and the new password work", { timeout: TIMEOUT_MS }, async () => {
  await cluster.apply(writeManifest({ k: "new~2", "k-previous": "old~1" }));
  expect(readCombined("orders_app")).toBe("pika~orders_app~new~2");
  await expectAllToLogIn((login) => `pika~${login}~old~1`);
  await expectAllToLogIn(readCombined);
});

test("with a revoked password or a mistyped table, no client writes to default", { timeout: TIMEOUT_MS }, async () => {
  await cluster.apply(writeManifest({ k: "new~2" }));
  const outputs = Object.values(CLIENTS).flatMap((increment) => [
    increment("plain", nextPort(), "pika~orders~old~1").catch(String),
    increment("url", nextPort(), "pika~odrers~new~2").catch(String),
  ]);
  for (const output of await Promise.all(outputs)) expect(output).toMatch(/NOAUTH|invalid username-password/);
  expect(await cluster.client(0).dbsize()).toBe(0);
});
