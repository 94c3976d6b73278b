/**
 * The backup archive of a release. The base copies have the first part of the sample data, and the log has the second.
 * The named backup `first` lies between them.
 */

import { fileURLToPath } from "node:url";
import { Redis } from "ioredis";
import { type CommandResult, LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { packSet, type ReleaseContents } from "./release-set.ts";
import { writeFirstPart, writeSecondPart } from "./sample-parts.ts";
import { type KeyContents, readLibraries, readTable } from "./table-contents.ts";

const NODE_COUNT = 3;

/** The archived tables, with their specs. */
export const ARCHIVED_TABLES: Readonly<Record<string, string>> = {
  orders: "slots: 4, replicas: 1",
  ledger: "slots: 2, consistency: Consistent",
  ranges: "distribution: Range, splitKeys: [large-set, small]",
};

function manifest(backup: string): string {
  const document = (kind: string, name: string, spec: string) =>
    `apiVersion: pika.io/v1alpha1\nkind: ${kind}\nmetadata: {name: ${name}}\nspec: {${spec}}\n`;
  const tables = Object.entries(ARCHIVED_TABLES).map(([name, spec]) =>
    document("PikaTable", name, `clusterRef: {name: sample}, leaders: Together, ${spec}`),
  );
  return [document("PikaCluster", "sample", `nodes: {replicas: ${NODE_COUNT}}, ${backup}`), ...tables].join("---\n");
}

function check({ code, stdout, stderr }: CommandResult): void {
  if (code !== 0) throw new Error(`pika exited with ${code}:\n${stdout}${stderr}`);
}

/** The contents have an entry `TABLE MOMENT` for each table, at the moments `first` and `latest`. */
async function fill(cluster: LocalClusterProcess, level: number): Promise<ReleaseContents> {
  const tables: Record<string, readonly KeyContents[]> = {};
  const libraries: Record<string, readonly string[]> = {};
  const writeAll = async (moment: string, write: (redis: Redis) => Promise<void>) => {
    for (const username of Object.keys(ARCHIVED_TABLES)) {
      const redis = new Redis({ port: cluster.clientPort(0), host: "127.0.0.1", username, password: "any" });
      try {
        await write(redis);
        tables[`${username} ${moment}`] = await readTable(redis, level);
        libraries[`${username} ${moment}`] = await readLibraries(redis, level);
      } finally {
        redis.disconnect();
      }
    }
  };
  await writeAll("first", (redis) => writeFirstPart(redis, level));
  check(await cluster.apply(cluster.write("sample.yaml", manifest(`backup: {url: "${cluster.archiveUrl}"}`))));
  await cluster.restorable(Date.now());
  check(await cluster.pika("backup", "create", "first", "--wait"));
  await writeAll("latest", (redis) => writeSecondPart(redis, level, true));
  await cluster.restorable(Date.now());
  return { tables, libraries };
}

/** Runs a cluster with `program`, whose feature level is `level`, and packs its archive into `file`. */
export async function makeArchive(program: string, level: number, file: string): Promise<void> {
  const cluster = await LocalClusterProcess.create("sample", NODE_COUNT);
  cluster.program = program;
  try {
    check(await cluster.up(cluster.write("sample.yaml", manifest(""))));
    const contents = await fill(cluster, level);
    check(await cluster.down());
    packSet(fileURLToPath(cluster.archiveUrl), contents, file);
  } finally {
    await cluster.remove();
  }
}
