/**
 * Makes a backup archive with the program of this checkout, for `test/releases/archives/`:
 *   node test/releases/make-archive.ts NAME
 * The base copies have the first part of the sample data, and the log has the second. A named backup lies between them.
 */

import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { Redis } from "ioredis";
import { MAX_FEATURE_LEVEL } from "../../node/meta/protocol-version.ts";
import { type CommandResult, LocalClusterProcess } from "../support/local-cluster.ts";
import { packSet } from "./release-set.ts";
import { writeFirst, writeSecond } from "./sample-data.ts";
import { writeAcrossSlots, writeFirstAtLevelTwo, writeSecondAtLevelTwo } from "./sample-level-two.ts";
import { readLibraries, readTable } from "./table-contents.ts";

function manifest(backup: string): string {
  return `
apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata: {name: sample}
spec: {nodes: {replicas: 1}, ${backup}}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: {name: orders}
spec: {clusterRef: {name: sample}, slots: 4, replicas: 1, leaders: Together}
`;
}

function check({ code, stdout, stderr }: CommandResult): void {
  if (code !== 0) throw new Error(`pika exited with ${code}:\n${stdout}${stderr}`);
}

async function readAll(redis: Redis) {
  return { keys: await readTable(redis, MAX_FEATURE_LEVEL), libraries: await readLibraries(redis, MAX_FEATURE_LEVEL) };
}

/** The contents have an entry for each moment, in place of one for each table. */
async function fill(cluster: LocalClusterProcess, redis: Redis) {
  await writeFirst(redis);
  await writeFirstAtLevelTwo(redis);
  const first = await readAll(redis);
  check(await cluster.apply(cluster.write("sample.yaml", manifest(`backup: {url: "${cluster.archiveUrl}"}`))));
  await cluster.restorable(Date.now());
  check(await cluster.pika("backup", "create", "first", "--wait"));
  await writeSecond(redis);
  await writeSecondAtLevelTwo(redis);
  await writeAcrossSlots(redis);
  const latest = await readAll(redis);
  await cluster.restorable(Date.now());
  return {
    tables: { first: first.keys, latest: latest.keys },
    libraries: { first: first.libraries, latest: latest.libraries },
  };
}

const [name] = process.argv.slice(2);
if (name === undefined) throw new Error("which name? node test/releases/make-archive.ts NAME");
const cluster = await LocalClusterProcess.create("sample", 1);
const redis = new Redis({
  port: cluster.clientPort(0),
  host: "127.0.0.1",
  username: "orders",
  password: "any",
  lazyConnect: true,
});
try {
  check(await cluster.up(cluster.write("sample.yaml", manifest(""))));
  const contents = await fill(cluster, redis);
  redis.disconnect();
  check(await cluster.down());
  const folder = join(import.meta.dirname, "archives");
  mkdirSync(folder, { recursive: true });
  packSet(fileURLToPath(cluster.archiveUrl), contents, join(folder, `${name}.tar.br`));
} finally {
  redis.disconnect();
  await cluster.remove();
}
