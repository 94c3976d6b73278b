/**
 * Creates the sample backup archive of a release. Its base copies hold the first part of the sample data, and its log holds the
 * second. The named backup `first` lies between the two parts. This also creates a sample standby, which
 * is stopped at that backup.
 */

import { rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { Redis } from "ioredis";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import type { CommandResult } from "../support/processes/program.ts";
import { packSet, type ReleaseContents } from "./release-set.ts";
import { postponeVisits, writeVisits } from "./sample-level-eight.ts";
import { writeBufferedHash } from "./sample-level-five.ts";
import { writeFirstPart, writeSecondPart } from "./sample-parts.ts";
import { linkSource, STANDBY_CLUSTER, standbyManifest } from "./sample-standby.ts";
import { type KeyContents, readLibraries, readTable } from "./table-contents.ts";

const NODE_COUNT = 3;

/** Returns the archived tables of a release with this feature level, and their specs. */
export function archivedTables(level: number): Readonly<Record<string, string>> {
  return {
    orders: "slots: 4, replicas: 1",
    ledger: "slots: 2, consistency: Consistent",
    ranges: "distribution: Range, splitKeys: [large-set, small]",
    ...(level >= 7 && { approximate: "slots: 2, replicas: 1, keyCount: Approximate" }),
  };
}

function manifest(level: number, backup: string): string {
  const document = (kind: string, name: string, spec: string) =>
    `apiVersion: pika.io/v1alpha1\nkind: ${kind}\nmetadata: {name: ${name}}\nspec: {${spec}}\n`;
  const tables = Object.entries(archivedTables(level)).map(([name, spec]) =>
    document("PikaTable", name, `clusterRef: {name: sample}, leaders: Together, ${spec}`),
  );
  return [document("PikaCluster", "sample", `nodes: {replicas: ${NODE_COUNT}}, ${backup}`), ...tables].join("---\n");
}

function check({ code, stdout, stderr }: CommandResult): void {
  if (code !== 0) throw new Error(`pika exited with ${code}:\n${stdout}${stderr}`);
}

/**
 * Runs a standby until it has caught up with the source's archive. Then stops its cluster, and packs its directory into `file`.
 */
async function makeStandby(source: LocalClusterProcess, level: number, file: string): Promise<void> {
  const cluster = await LocalClusterProcess.create(STANDBY_CLUSTER, 1);
  cluster.program = source.program;
  const unlink = await linkSource(fileURLToPath(source.archiveUrl));
  try {
    const path = cluster.write("standby.yaml", standbyManifest(level >= 8 ? "Open" : undefined));
    check(await cluster.up(path));
    check(await cluster.apply(path, ["--wait"]));
    const redis = new Redis({ port: cluster.clientPort(0), host: "127.0.0.1" });
    const keys = await readTable(redis, level).finally(() => redis.disconnect());
    check(await cluster.down());
    // Leave the processes' log files out of the stored data set.
    rmSync(join(cluster.dataDir, STANDBY_CLUSTER, "logs"), { recursive: true });
    packSet(cluster.dataDir, { tables: { default: keys } }, file);
  } finally {
    unlink();
    await cluster.remove();
  }
}

/** Gives the table `orders` kept expiry entries, which its base copy will then have. */
async function keepExpiryEntries(cluster: LocalClusterProcess, path: string): Promise<void> {
  const write = async (part: (redis: Redis) => Promise<void>) => {
    const redis = new Redis({ port: cluster.clientPort(0), host: "127.0.0.1", username: "orders", password: "any" });
    await part(redis).finally(() => redis.disconnect());
  };
  await write(writeVisits);
  check(await cluster.down());
  check(await cluster.up(path));
  await write(postponeVisits);
}

/** Writes the sample data. Returns each table's contents at two restore points, as `<table> first` and `<table> latest`. */
async function fill(cluster: LocalClusterProcess, level: number, standbyFile: string): Promise<ReleaseContents> {
  const tables: Record<string, readonly KeyContents[]> = {};
  const libraries: Record<string, readonly string[]> = {};
  const writeAll = async (moment: string, write: (redis: Redis) => Promise<void>) => {
    const writes = Object.keys(archivedTables(level)).map(async (username) => {
      const redis = new Redis({ port: cluster.clientPort(0), host: "127.0.0.1", username, password: "any" });
      try {
        await write(redis);
        if (username === "ledger") await writeBufferedHash(redis, moment === "first" ? "first" : "second");
        tables[`${username} ${moment}`] = await readTable(redis, level);
        libraries[`${username} ${moment}`] = await readLibraries(redis, level);
      } finally {
        redis.disconnect();
      }
    });
    await Promise.all(writes);
  };
  await writeAll("first", (redis) => writeFirstPart(redis));
  check(await cluster.apply(cluster.write("sample.yaml", manifest(level, `backup: {url: "${cluster.archiveUrl}"}`))));
  await cluster.restorable(Date.now());
  check(await cluster.pika("backup", "create", "first", "--wait"));
  await makeStandby(cluster, level, standbyFile);
  await writeAll("latest", (redis) => writeSecondPart(redis, true));
  await cluster.restorable(Date.now());
  return { tables, libraries };
}

/**
 * Runs a cluster with `program`, whose feature level is `level`, and packs its backup archive into `file`. The sample standby is
 * packed into standby.tar.br in the same directory.
 */
export async function makeArchive(program: string, level: number, file: string): Promise<void> {
  const cluster = await LocalClusterProcess.create("sample", NODE_COUNT);
  cluster.program = program;
  try {
    const path = cluster.write("sample.yaml", manifest(level, ""));
    check(await cluster.up(path));
    await keepExpiryEntries(cluster, path);
    const contents = await fill(cluster, level, join(dirname(file), "standby.tar.br"));
    check(await cluster.down());
    packSet(fileURLToPath(cluster.archiveUrl), contents, file);
  } finally {
    await cluster.remove();
  }
}
