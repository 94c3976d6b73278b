/**
 * Makes `test/releases/COMMIT/`, what later versions are held to, by the program as that commit has it:
 *   node test/releases/make-release.ts COMMIT [SET …]
 * Needs etcd (`make test-tools`). What is there already is written anew; the resources and the list of the surface are
 * copies of the commit's own files.
 */

import { copyFileSync, cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Redis } from "ioredis";
import { hasEtcd, startEtcd } from "../support/etcd.ts";
import { putClusterRequest, putTableRequest } from "../support/managers.ts";
import { ProgramCopy } from "./program-copy.ts";
import { connectTable, NODES, packSet, type ReleaseContents, readCluster, TABLES } from "./release-set.ts";
import { writeFirst, writeSecond } from "./sample-data.ts";
import { exportKeys } from "./stored-keys.ts";
import { readTable } from "./table-contents.ts";
import { VersionedCluster } from "./versioned-cluster.ts";

type End = "SIGTERM" | "SIGKILL";

/** Runs `make` over a cluster's directory of its own, and keeps what that leaves there. */
async function keep(file: string, make: (cluster: VersionedCluster) => Promise<ReleaseContents>) {
  const directory = mkdtempSync(join(tmpdir(), "pika-release-"));
  const cluster = new VersionedCluster(directory);
  try {
    packSet(directory, await make(cluster), file);
  } finally {
    await cluster.end("SIGKILL");
    rmSync(directory, { recursive: true, force: true });
  }
}

/** A node on its own: a first life that ends in order, and a second one that ends by `end`. */
async function fillAlone(cluster: VersionedCluster, program: string, end: End) {
  const withRedis = async <T>(use: (redis: Redis) => Promise<T>): Promise<T> => {
    await cluster.startAlone(program);
    const redis = new Redis({ host: "127.0.0.1", port: cluster.portOf("alone") });
    return await use(redis).finally(() => redis.disconnect());
  };
  await withRedis(writeFirst);
  await cluster.end("SIGTERM");
  const contents = await withRedis(async (redis) => {
    await writeSecond(redis);
    return await readTable(redis);
  });
  await cluster.end(end);
  return { tables: { default: contents } };
}

/** The same with three nodes and several tables. @param store where the manager keeps its metadata; undefined: beside them */
async function fillCluster(cluster: VersionedCluster, program: string, how: { end: End; store?: readonly string[] }) {
  const start = async () => {
    await cluster.startManager(program, how.store);
    for (const name of NODES) await cluster.startNode(name, program);
  };
  const writeAll = async (write: (redis: Redis) => Promise<void>) => {
    for (const table of Object.keys(TABLES)) {
      const redis = await connectTable(cluster, table);
      await write(redis).finally(() => redis.disconnect());
    }
  };
  await start();
  await cluster.ask((client) => client.putCluster(putClusterRequest(NODES.length)));
  for (const [name, spec] of Object.entries(TABLES)) {
    await cluster.ask((client) => client.putTable(name, putTableRequest(spec)));
  }
  await cluster.whenReady(NODES.length);
  await writeAll(writeFirst);
  await cluster.end("SIGTERM");
  await start();
  await cluster.whenReady(NODES.length);
  await writeAll(writeSecond);
  // Followers have everything then, whoever leads later.
  await cluster.whenReady(NODES.length);
  const contents = await readCluster(cluster);
  await cluster.end(how.end);
  return contents;
}

/** A cluster whose metadata are in etcd, and leave it as `etcd.json`. */
async function fillWithEtcd(cluster: VersionedCluster, program: string) {
  if (!hasEtcd()) throw new Error("its metadata in etcd cannot be made");
  const etcd = await startEtcd();
  try {
    const contents = await fillCluster(cluster, program, { end: "SIGKILL", store: ["--etcd", etcd.url] });
    writeFileSync(join(cluster.directory, "etcd.json"), JSON.stringify(await exportKeys(etcd.url)));
    return contents;
  } finally {
    await etcd.stop();
  }
}

/** What is kept, and who makes it. */
const SETS: Readonly<Record<string, (cluster: VersionedCluster, program: string) => Promise<ReleaseContents>>> = {
  "alone-stopped": (cluster, program) => fillAlone(cluster, program, "SIGTERM"),
  "alone-killed": (cluster, program) => fillAlone(cluster, program, "SIGKILL"),
  "cluster-stopped": (cluster, program) => fillCluster(cluster, program, { end: "SIGTERM" }),
  "cluster-killed": fillWithEtcd,
};

async function main(commit: string, wanted: readonly string[]): Promise<void> {
  const target = join(import.meta.dirname, commit);
  mkdirSync(target, { recursive: true });
  const copy = new ProgramCopy(commit, ["examples", "crds", "charts", "docs/reference"]);
  try {
    const { program } = copy;
    cpSync(copy.path("examples"), join(target, "examples"), { recursive: true });
    // The definitions are links into the chart, and a release keeps their contents.
    mkdirSync(join(target, "crds"), { recursive: true });
    for (const name of readdirSync(copy.path("crds")))
      copyFileSync(copy.path(`crds/${name}`), join(target, "crds", name));
    const surface = copy.path("docs/reference/surface.txt");
    if (existsSync(surface)) cpSync(surface, join(target, "surface.txt"));
    for (const name of wanted.length === 0 ? Object.keys(SETS) : wanted) {
      const fill = SETS[name];
      if (fill === undefined) throw new Error(`there is no set ${name}, but ${Object.keys(SETS).join(", ")}`);
      await keep(join(target, `${name}.tar.br`), (cluster) => fill(cluster, program));
    }
  } finally {
    copy.remove();
  }
}

const [commit, ...wanted] = process.argv.slice(2);
if (commit === undefined) throw new Error("which commit? node test/releases/make-release.ts COMMIT [SET …]");
await main(commit, wanted);
