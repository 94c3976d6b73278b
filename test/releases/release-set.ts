/**
 * Packs and unpacks the stored data sets of a release. `NAME.tar.br` has the directories that the release's processes left
 * behind. It also has `contents.json`, with the data that those processes returned to clients (`ReleaseContents`).
 * Files that every start recreates are left out, such as lock files and the space reserved for a full disk.
 */

import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { brotliCompressSync, brotliDecompressSync, constants } from "node:zlib";
import { Redis } from "ioredis";
import { sha256 } from "../../node/base/auth/mac.ts";
import type { TableSpec } from "../../node/meta/api/manager-api.ts";
import type { ProcessCluster } from "../support/processes/process-cluster.ts";
import { USER_PASSWORD } from "./sample-level-three.ts";
import { type KeyContents, readLibraries, readTable, readUsers } from "./table-contents.ts";

const PASSWORD = "only for tests";
/** SHA-256 of PASSWORD. */
const PASSWORD_HASH = "f3c861bac0dd0cc0db35cc0d19fb3945dd72fd5d28b62a5e2c1e9a9d35a08f6a";

export const NODES = ["node-0", "node-1", "node-2"];

/** The standalone node of the set `alone-approximate` needs these flags at every start. */
export const APPROXIMATE_FLAGS = ["--key-count", "Approximate"];

/** The maximum size of a tar archive before compression. */
const MAX_BYTES = 256 * 1024 * 1024;

/** The sample cluster's tables. They cover a password or none, one slot or many, and forwarding or redirecting. */
const TABLES: Readonly<Record<string, Partial<TableSpec>>> = {
  default: {},
  orders: { slots: 16, replicas: 2, passwordHashes: [PASSWORD_HASH] },
  single: { slots: 1, replicas: 3, clientRouting: "Redirect" },
};

const LEVEL_TWO_TABLES: typeof TABLES = {
  together: { slots: 8, replicas: 3, leaders: "Together", minInSyncReplicas: 1, passwordHashes: [PASSWORD_HASH] },
};

const LEVEL_THREE_TABLES: typeof TABLES = {
  ledger: {
    slots: 4,
    replicas: 3,
    consistency: "Consistent",
    leaders: "Together",
    passwordHashes: [PASSWORD_HASH],
    redisVersion: "7.4",
    users: [{ name: "reader", rules: "+@read ~small-*", passwordHashes: [sha256(USER_PASSWORD)] }],
    quota: { maxBytes: 2 ** 30, evictionPolicy: "volatile-ttl" },
  },
  indexed: { slots: 4, replicas: 3, consistency: "Consistent", orderedKeys: true, passwordHashes: [PASSWORD_HASH] },
  ranges: {
    slots: 3,
    splitKeys: ["large-set", "small"],
    orderedKeys: true,
    replicas: 2,
    leaders: "Together",
    passwordHashes: [PASSWORD_HASH],
  },
};

const LEVEL_SIX_TABLES: typeof TABLES = {
  together: {
    ...LEVEL_TWO_TABLES.together,
    users: [{ name: "nearby", rules: "+@read ~*", passwordHashes: [sha256(USER_PASSWORD)], readFrom: "Local" }],
  },
};

const LEVEL_SEVEN_TABLES: typeof TABLES = {
  approximate: { slots: 4, replicas: 2, keyCount: "Approximate", passwordHashes: [PASSWORD_HASH] },
};

const LEVEL_EIGHT_TABLES: typeof TABLES = {
  approximate: { ...LEVEL_SEVEN_TABLES.approximate, replication: "Asynchronous" },
};

/** The synchronous table that has kept expiry entries from level 8 on. */
export const VISITED_TABLE = "together";

/** The tables of a release with this feature level. */
export function tablesAt(level: number): typeof TABLES {
  return {
    ...TABLES,
    ...(level >= 2 && LEVEL_TWO_TABLES),
    ...(level >= 3 && LEVEL_THREE_TABLES),
    ...(level >= 6 && LEVEL_SIX_TABLES),
    ...(level >= 7 && LEVEL_SEVEN_TABLES),
    ...(level >= 8 && LEVEL_EIGHT_TABLES),
  };
}

/** The managers' description of the cluster, which must be the same after an upgrade. */
export interface ClusterFacts {
  readonly cluster: object;
  readonly tables: readonly object[];
  readonly nodes: readonly object[];
}

export interface ReleaseContents {
  readonly tables: Readonly<Record<string, readonly KeyContents[]>>;
  /** The function libraries of each table. Absent in the sets of 0.1.0. */
  readonly libraries?: Readonly<Record<string, readonly string[]>>;
  /** ACL LIST of each table. Absent in the sets before 0.3.0. */
  readonly users?: Readonly<Record<string, readonly string[]>>;
  /** The managers' description of the cluster. Absent for a standalone node. */
  readonly facts?: ClusterFacts;
}

/** Connects to a table. For the table that redirects, it connects to the leader of its only slot. */
export async function connectTable(cluster: ProcessCluster, table: string): Promise<Redis> {
  const user = table === "default" ? {} : { username: table, password: PASSWORD };
  const open = (port: number) => new Redis({ host: "127.0.0.1", port, ...user, maxRetriesPerRequest: 0 });
  const first = open(cluster.portOf("node-0"));
  if (TABLES[table]?.clientRouting !== "Redirect") return first;
  const [[, , [, port = 0] = []] = []] = (await first.cluster("SLOTS")) as unknown as [
    number,
    number,
    [string, number],
  ][];
  first.disconnect();
  return open(port);
}

/**
 * Reads the contents of a running cluster, by default of all tables.
 * @param level the feature level of the release that created the data.
 */
export async function readCluster(
  cluster: ProcessCluster,
  level: number,
  names: readonly string[] = Object.keys(tablesAt(level)),
): Promise<ReleaseContents> {
  const tables: Record<string, readonly KeyContents[]> = {};
  const libraries: Record<string, readonly string[]> = {};
  const users: Record<string, readonly string[]> = {};
  const read = async (name: string, triesLeft: number): Promise<void> => {
    const redis = await connectTable(cluster, name);
    try {
      tables[name] = await readTable(redis, level);
      libraries[name] = await readLibraries(redis, level);
      users[name] = await readUsers(redis, level);
    } catch (error) {
      // Retry after MOVED. The manager balances the leaders some time after a start, which can move a Redirect table's leader.
      if (triesLeft === 0 || !(error as Error).message.startsWith("MOVED ")) throw error;
      await read(name, triesLeft - 1);
    } finally {
      redis.disconnect();
    }
  };
  // Create the entries first, so that they stay in the given order although the tables are read concurrently.
  for (const name of names) tables[name] = [];
  await Promise.all(names.map((name) => read(name, 3)));
  return { tables, libraries, users, facts: await readFacts(cluster) };
}

/** Everything that a standalone node holds. */
export async function readAlone(redis: Redis, level: number): Promise<ReleaseContents> {
  const tables = { default: await readTable(redis, level) };
  const libraries = { default: await readLibraries(redis, level) };
  return { tables, libraries, users: { default: await readUsers(redis, level) } };
}

async function readFacts(cluster: ProcessCluster): Promise<ClusterFacts> {
  return await cluster.ask(async (client) => {
    const { clusterId, owner, generation, spec } = await client.cluster();
    const tables = await client.tables();
    const nodes = await client.nodes();
    return {
      cluster: { clusterId, owner, generation, spec },
      tables: tables.map(({ id, name, owner, generation, spec, replicas, mode }) => ({
        id,
        name,
        owner,
        generation,
        spec,
        replicas,
        mode,
      })),
      nodes: nodes.map(({ id, name, state, zone }) => ({ id, name, state, zone })),
    };
  });
}

/** Packs a directory and its expected contents into `file`. No process may be using the directory. */
export function packSet(directory: string, contents: ReleaseContents, file: string): void {
  writeFileSync(join(directory, "contents.json"), JSON.stringify(contents));
  const left = ["lock", "reserve", "LOCK", "LOG", "LOG.old"].map((name) => `--exclude=${name}`);
  const archive = execFileSync("tar", ["-c", "-C", directory, ...left, "--sort=name", "."], { maxBuffer: MAX_BYTES });
  // Use the largest compression window, because the nodes' directories hold the same data.
  const params = {
    [constants.BROTLI_PARAM_QUALITY]: 9,
    [constants.BROTLI_PARAM_LGWIN]: constants.BROTLI_MAX_WINDOW_BITS,
  };
  writeFileSync(file, brotliCompressSync(archive, { params }));
}

/** Unpacks a data set into an empty directory, and returns its expected contents. */
export function unpackSet(file: string, directory: string): ReleaseContents {
  mkdirSync(directory, { recursive: true });
  execFileSync("tar", ["-x", "-C", directory], { input: brotliDecompressSync(readFileSync(file)) });
  return JSON.parse(readFileSync(join(directory, "contents.json"), "utf8")) as ReleaseContents;
}
