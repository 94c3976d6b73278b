/** Tests the console's HTTP server in the built program, against real nodes. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import type { EventsView, TableView } from "../../console/api/views.ts";
import { ConsoleClient, findLinks } from "../console/server/served-console.ts";
import { freePort } from "../support/free-port.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { PikaProcess } from "../support/processes/pika-process.ts";
import { BUILT_START } from "../support/runner/built-program.ts";
import { makeFolder } from "../support/temporary-folder.ts";
import { waitFor } from "../support/wait-for.ts";

const TABLE = "/api/tables/default";

const MANIFEST = `
apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata: {name: demo}
spec: {nodes: {replicas: 2}}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: {name: default}
spec: {clusterRef: {name: demo}, slots: 8, replicas: 2}
`;

async function start() {
  const cluster = await LocalClusterProcess.create("demo", 2);
  onTestFinished(() => cluster.remove());
  expect(await cluster.up(cluster.writeManifest(MANIFEST))).toMatchObject({ code: 0 });
  const served = new PikaProcess(["console", "--data-dir", cluster.dataDir]);
  onTestFinished(async () => void (await served.stop()));
  await served.says("#token=");
  const { port, token } = await waitFor(() => findLinks(served.output)[0]);
  const client = new ConsoleClient(port);
  await client.logIn(token);
  await client.until(({ health, moves }) => health.level === "ok" && moves);
  return { cluster, served, client };
}

async function handOverAndBack(client: ConsoleClient, node: string): Promise<void> {
  await client.confirm(await client.preview({ kind: "handOver", node }));
  await client.until(({ nodes }) => nodes.some(({ name, leads }) => name === node && leads === 0));
  await client.confirm(await client.preview({ kind: "undoHandOver", node }));
  await client.until(({ nodes }) => nodes.every(({ areLeadersEvicted }) => !areLeadersEvicted));
}

test("pika console serves the built page, escapes binary keys, and can run a hand-over", async () => {
  const { cluster, served, client } = await start();
  expect((await client.call("/")).text).toContain("/app.js");
  expect((await client.call("/licenses.txt")).text).toMatch(/== preact [\s\S]*MIT[\s\S]*== uplot /);
  const redis = cluster.client(0);
  const key = Buffer.from("<b>\xff\x00\n", "latin1");
  await redis.config("SET", "slowlog-log-slower-than", "0");
  await redis.set(key, "v".repeat(100_000));
  const view = await waitFor(async () => {
    await Promise.all(Array.from({ length: 300 }, () => redis.strlen(key)));
    const seen = await client.ask<TableView>(TABLE);
    const lists = [seen.hotKeys, seen.largeKeys, seen.slowCommands, seen.history.p99Ms.filter((ms) => ms !== null)];
    return lists.every((list) => list?.length) ? seen : undefined;
  });
  const escaped = String.raw`<b>\xff\x00\n`;
  for (const list of [view.hotKeys, view.largeKeys]) expect(list?.map(({ key }) => key)).toContain(escaped);
  expect(view.slowCommands?.map(({ args }) => args[1])).toContain(escaped);

  const [first, second] = view.nodes.map(({ name }) => name);
  await expect
    .poll(async () => (await client.preview({ kind: "handOver", node: first ?? "" })).steps)
    .toEqual([`${first} → ${second}: 4 leaders`]);
  await handOverAndBack(client, first ?? "");
  await client.until<EventsView>(({ events }) => (events ?? []).some(({ kind }) => kind === "handOver"), "/api/events");
  expect(await served.stop()).toBe(0);
});

const PRINT_MODULES = `data:text/javascript,import { registerHooks } from "node:module"; import { writeSync } from "node:fs";
registerHooks({ load(url, context, next) { writeSync(1, "\\nloaded " + url + "\\n"); return next(url, context); } });`;

/** Runs the built program until it prints `mark`, and returns the console modules that it has loaded. */
async function listConsoleModules(args: readonly string[], mark: string): Promise<string[]> {
  const child = spawn(process.execPath, ["--import", PRINT_MODULES, BUILT_START, ...args]);
  const gone = once(child, "close");
  let output = "";
  for (const stream of [child.stdout, child.stderr]) {
    stream.on("data", (chunk: Buffer) => {
      output += chunk;
    });
  }
  await waitFor(() => output.includes(mark), { timeoutMs: 60_000, what: mark }).finally(() => child.kill("SIGKILL"));
  await gone;
  const paths = [...output.matchAll(/^loaded (file:.*)$/gm)].map(([, url = ""]) => fileURLToPath(url));
  return paths.filter((path) =>
    path.includes("/dist/bin/")
      ? existsSync(`${path}.map`) && readFileSync(`${path}.map`, "utf8").includes("/console/")
      : /node_modules\/@?(hono|preact|uplot|rolldown)\//.test(path),
  );
}

test("node and manager processes load no module of the console", async () => {
  const directory = makeFolder();
  const secret = ["--secret-file", join(directory, "secret")];
  writeFileSync(join(directory, "secret"), "5e".repeat(32));
  const port = await freePort();
  const placeOf = (name: string) => ["--host", "127.0.0.1", "--data-dir", join(directory, name)];
  const node = ["node", ...placeOf("node"), "--port", `${await freePort()}`, "--http-port", `${await freePort()}`];
  expect(await listConsoleModules(node, "node ready")).toEqual([]);
  const manager = ["manager", ...placeOf("manager"), "--port", `${port}`, ...secret];
  // The manager's own server uses hono too.
  expect((await listConsoleModules(manager, "manager listens")).filter((path) => !/\/@?hono\//.test(path))).toEqual([]);
  const own = await listConsoleModules(["console", "--manager", `http://127.0.0.1:${port}`, ...secret], "#token=");
  expect(own).toEqual(
    expect.arrayContaining([expect.stringContaining("/dist/bin/"), expect.stringContaining("/hono/")]),
  );
  expect(own.join()).not.toMatch(/rolldown|preact/);
});
