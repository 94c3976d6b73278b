/**
 * The quickstart's cluster holds all data shapes at several times its cache, and takes writes through a failover and a scale-out.
 * It must then pass `pika verify`, and equal a redis-server that got the same writes.
 *
 *   node test/shapes/run.ts [--megabytes 400]
 *
 * The size is that of both tables together, and Redis holds it in memory. Each node's cache gets a twelfth of it.
 */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { parseAllDocuments } from "yaml";
import { present } from "../../node/base/assert.ts";
import { parsePositive } from "../bench/harness/flags.ts";
import { DEFAULT_SHAPES, parseShapes } from "../bench/shapes/shapes.ts";
import { RespClient } from "../support/clients/resp-client.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { type CommandResult, ROOT } from "../support/processes/program.ts";
import { verifyTable } from "../support/processes/verify-table.ts";
import { seedOr } from "../support/random-budget.ts";
import { RedisServer } from "../support/redis/redis-server.ts";
import { waitFor } from "../support/wait-for.ts";
import { scan } from "../swarm/clients/workload.ts";
import { MirroredKeys } from "./mirrored-keys.ts";
import { SHAPE_COMMANDS } from "./shape-commands.ts";

const TABLES = ["default", "orders"];
const SHAPES = parseShapes(DEFAULT_SHAPES);
const NODE_COUNT = 3;
const MIN_CACHE_BYTES = 4 * 2 ** 20;
/** Each shape of each table takes at least so many writes between two steps. */
const STEP_WRITES = 1000;

const { values } = parseArgs({ options: { megabytes: { type: "string", default: "400" } } });
const megabytes = parsePositive("megabytes", values.megabytes);
const cacheBytes = Math.max(MIN_CACHE_BYTES, Math.round((1e6 * megabytes) / 12));
const timeoutMs = 300_000 + 1000 * megabytes;
const cluster = await LocalClusterProcess.create("demo", NODE_COUNT + 1);
const redis = await RedisServer.start();
const mirrors: MirroredKeys[] = [];
let connectionCount = 0;

function report(text: string): void {
  const writeCount = mirrors.reduce((sum, mirror) => sum + mirror.writeCount, 0);
  process.stdout.write(`${Math.round(process.uptime())} s, ${writeCount} writes: ${text}\n`);
}

function check({ code, stdout, stderr }: CommandResult): void {
  assert.equal(code, 0, stdout + stderr);
}

function writeQuickstart(replicas: number): string {
  const objects = parseAllDocuments(readFileSync(join(ROOT, "examples/quickstart.yaml"), "utf8")).map((one) =>
    one.toJS(),
  );
  objects.find(({ kind }) => kind === "PikaCluster").spec.nodes = { replicas, config: { cacheBytes } };
  return cluster.writeManifest(objects.map((object) => JSON.stringify(object)).join("\n---\n"));
}

async function connect(table: string): Promise<RespClient> {
  const client = await RespClient.connect(cluster.clientPort(connectionCount++ % NODE_COUNT));
  if (table !== "default") await client.ask("AUTH", table, "quick-start-only");
  return client;
}

async function fill(): Promise<void> {
  const shapeBytes = (1e6 * megabytes) / TABLES.length / SHAPES.length;
  for (const table of TABLES) {
    for (const { name, keyBytes } of SHAPES) {
      const keys = Array.from({ length: Math.ceil(shapeBytes / keyBytes) }, (_, i) => `${table}:${name}:${i}`);
      const commands = present(SHAPE_COMMANDS[name], `the commands of the shape ${name}`);
      const servers = { connect: () => connect(table), redis: await redis.connect() };
      mirrors.push(new MirroredKeys({ keys, commands, seed: seedOr(1) + mirrors.length, ...servers }));
    }
  }
  await Promise.all(mirrors.map((mirror) => mirror.fill()));
  report(`filled ${megabytes} MB, with caches of ${Math.round(cacheBytes / 1e6)} MB`);
}

async function awaitWrites(): Promise<void> {
  const goals = mirrors.map(({ writeCount }) => writeCount + STEP_WRITES);
  const isReached = () => mirrors.every(({ writeCount }, i) => writeCount >= (goals[i] as number));
  await waitFor(isReached, { timeoutMs, what: "writes of every shape" });
}

async function failOver(): Promise<void> {
  const holders = async () => (await Promise.all(TABLES.map((table) => cluster.holdersOf(table)))).flat();
  const [[victim] = []] = await holders();
  const restart = cluster.keepDown(`node-${victim}`);
  await waitFor(async () => (await holders()).every(([leader]) => leader !== victim), {
    timeoutMs,
    what: "a failover",
  });
  report(`node-${victim} was killed, and its slots have new leaders`);
  restart();
  await cluster.ready(timeoutMs);
}

async function scaleOut(): Promise<void> {
  check(await cluster.apply(writeQuickstart(NODE_COUNT + 1)));
  const isSpread = async () =>
    (await cluster.holdersOf("orders")).flat().includes(NODE_COUNT) &&
    (await cluster.status()).stdout.includes("the replicas are spread evenly");
  await waitFor(isSpread, { timeoutMs, what: "the moves to the new node" });
  await cluster.ready(timeoutMs);
  report(`node-${NODE_COUNT} has its share of the replicas`);
}

async function writeDuring(steps: readonly (() => Promise<void>)[]): Promise<void> {
  let isDone = false;
  const runSteps = async () => {
    for (const step of steps) await step();
    isDone = true;
  };
  // The shapes write in rounds, so that the cheap ones do not starve the others.
  const write = async () => {
    while (!isDone) await Promise.all(mirrors.map((mirror) => mirror.writeBatch()));
  };
  await Promise.all([runSteps(), write()]);
  const failures = mirrors.flatMap((mirror) => mirror.failures.map((text) => text.replace(/\d+/g, "N")));
  for (const [text, all] of Map.groupBy(failures, String)) report(`${all.length} batches were repeated after: ${text}`);
  assert.deepEqual(
    failures.filter((text) => /internal error|damaged|body of a long record/.test(text)),
    [],
  );
}

async function compare(): Promise<void> {
  for (const table of TABLES) {
    check(await verifyTable(cluster, table));
    const ours = new Set(await scan(await connect(table), ["SCAN"], "COUNT", 1000));
    const theirs = new Set(await scan(await redis.connect(), ["SCAN"], "COUNT", 1000, "MATCH", `${table}:*`));
    assert.deepEqual([...ours.symmetricDifference(theirs)], []);
    report(`${table} passes pika verify, and has Redis's ${theirs.size} keys`);
  }
  await Promise.all(mirrors.map((mirror) => mirror.compare()));
  report("all values and expiries equal Redis's");
}

/** The cluster's processes are detached, so an interrupted run must end them. */
function rejectOnSignal(): Promise<never> {
  return new Promise((_, reject) => {
    for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => reject(new Error(`stopped by ${signal}`)));
  });
}

async function main(): Promise<void> {
  check(await cluster.up(writeQuickstart(NODE_COUNT)));
  await fill();
  await writeDuring([awaitWrites, failOver, awaitWrites, scaleOut, awaitWrites]);
  await compare();
}

await Promise.race([main(), rejectOnSignal()]).finally(() => Promise.all([cluster.remove(), redis.stop()]));
