/**
 * Fills the quickstart's cluster with all data shapes, to several times the size of its cache, and keeps writing through a
 * failover and a scale-out. The cluster must then pass `pika verify`, and equal a redis-server that got the same writes.
 *
 * Usage: node test/shapes/run.ts [--megabytes 400]
 *
 * `--megabytes` is the total size of both tables, which Redis must hold in memory. Each node's cache is a twelfth of that.
 */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { parseAllDocuments } from "yaml";
import { parsePositive } from "../bench/harness/flags.ts";
import { RespClient } from "../support/clients/resp-client.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { ROOT, succeed } from "../support/processes/program.ts";
import { verifyTable } from "../support/processes/verify-table.ts";
import { RedisServer } from "../support/redis/redis-server.ts";
import { waitFor } from "../support/wait-for.ts";
import { MirroredTables } from "./mirrored-tables.ts";

const TABLES = ["default", "orders"];
const NODE_COUNT = 3;
const MIN_CACHE_BYTES = 4 * 2 ** 20;

const { values } = parseArgs({ options: { megabytes: { type: "string", default: "400" } } });
const megabytes = parsePositive("megabytes", values.megabytes);
const cacheBytes = Math.max(MIN_CACHE_BYTES, Math.round((1e6 * megabytes) / 12));
const cluster = await LocalClusterProcess.create("demo", NODE_COUNT + 1);
const redis = await RedisServer.start();
const mirror = new MirroredTables({ tables: TABLES, megabytes, connect, redis });
const { timeoutMs } = mirror;
let connectionCount = 0;

function writeQuickstart(replicas: number): string {
  const objects = parseAllDocuments(readFileSync(join(ROOT, "examples/quickstart.yaml"), "utf8")).map((one) =>
    one.toJS(),
  );
  objects.find(({ kind }) => kind === "PikaCluster").spec.nodes = { replicas, config: { cacheBytes } };
  return cluster.writeManifest(objects.map((object) => JSON.stringify(object)).join("\n---\n"), "Together");
}

async function connect(table: string): Promise<RespClient> {
  const client = await RespClient.connect(cluster.clientPort(connectionCount++ % NODE_COUNT));
  if (table !== "default") await client.ask("AUTH", table, "quick-start-only");
  return client;
}

async function failOver(): Promise<void> {
  const holders = async () => (await Promise.all(TABLES.map((table) => cluster.holdersOf(table)))).flat();
  const [[victim] = []] = await holders();
  const restart = cluster.keepDown(`node-${victim}`);
  await waitFor(async () => (await holders()).every(([leader]) => leader !== victim), {
    timeoutMs,
    what: "a failover",
  });
  mirror.report(`node-${victim} was killed, and its slots have new leaders`);
  restart();
  await cluster.ready(timeoutMs);
}

async function scaleOut(): Promise<void> {
  await succeed(cluster.apply(writeQuickstart(NODE_COUNT + 1)));
  const isSpread = async () =>
    (await cluster.holdersOf("orders")).flat().includes(NODE_COUNT) &&
    (await cluster.status()).stdout.includes("the replicas are spread evenly");
  await waitFor(isSpread, { timeoutMs, what: "the moves to the new node" });
  await cluster.ready(timeoutMs);
  mirror.report(`node-${NODE_COUNT} has its share of the replicas`);
}

/**
 * Rejects on SIGINT or SIGTERM, so that the cleanup runs. The cluster's processes are detached and would otherwise keep running.
 */
function rejectOnSignal(): Promise<never> {
  return new Promise((_, reject) => {
    for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => reject(new Error(`stopped by ${signal}`)));
  });
}

async function main(): Promise<void> {
  await succeed(cluster.up(writeQuickstart(NODE_COUNT)));
  mirror.report(`the nodes have caches of ${Math.round(cacheBytes / 1e6)} MB`);
  await mirror.fill();
  await mirror.writeDuring([failOver, scaleOut]);
  for (const table of TABLES) await succeed(verifyTable(cluster, table));
  mirror.report("the tables pass pika verify");
  await mirror.compare();
}

await Promise.race([main(), rejectOnSignal()]).finally(() => Promise.all([cluster.remove(), redis.stop()]));
