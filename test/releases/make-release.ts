/**
 * Creates the fixtures in `test/releases/COMMIT/`, which later versions are tested against, by running that commit's program.
 *
 * Usage: node test/releases/make-release.ts COMMIT [SET …]
 *
 * List the commit in releases.ts first. It must be release 0.8.0 or later.
 * The script needs etcd (`make test-tools`), and overwrites existing files. The commit's examples, CRDs and surface.txt are always
 * copied. Each SET names a data set to create, and the default is all of them. The set `none` creates no data.
 */

import { copyFileSync, cpSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Redis } from "ioredis";
import { hasEtcd, startEtcd } from "../support/managers/etcd.ts";
import { putTableRequest } from "../support/managers/managers.ts";
import { ProcessCluster } from "../support/processes/process-cluster.ts";
import { readFormatRows } from "./format-rows.ts";
import { ProgramCopy } from "./program-copy.ts";
import {
  APPROXIMATE_FLAGS,
  connectTable,
  NODES,
  packSet,
  type ReleaseContents,
  readAlone,
  readCluster,
  tablesAt,
  VISITED_TABLE,
} from "./release-set.ts";
import { levelOf } from "./releases.ts";
import { makeArchive } from "./sample-archive.ts";
import { postponeVisits, writeVisits } from "./sample-level-eight.ts";
import { writeBufferedHash, writeStagedPages } from "./sample-level-five.ts";
import { EDITED_KEY, writeLevelledEdits } from "./sample-level-four.ts";
import { writeUsers } from "./sample-level-three.ts";
import { writeFirstPart, writeSecondPart } from "./sample-parts.ts";
import { exportKeys } from "./stored-keys.ts";

type End = "SIGTERM" | "SIGKILL";

/** A commit's program, and the highest feature level that it knows. */
interface Release {
  readonly program: string;
  readonly level: number;
}

interface AloneOptions {
  readonly end: End;
  readonly flags?: readonly string[];
}

/** The standalone node and one node of each cluster write zstd. The others keep the default, LZ4. */
const ZSTD_FLAGS = ["--compression", "zstd"];

/** Runs `make` on a new cluster in its own directory, and packs the resulting directory into `file`. */
async function keep(file: string, make: (cluster: ProcessCluster) => Promise<ReleaseContents>) {
  const cluster = new ProcessCluster();
  try {
    packSet(cluster.directory, await make(cluster), file);
  } finally {
    await cluster.remove();
  }
}

/** Fills a standalone node in two runs. The first run ends with SIGTERM, and the second with the signal `end`. */
async function fillAlone(cluster: ProcessCluster, { program, level }: Release, { end, flags = [] }: AloneOptions) {
  const withRedis = async <T>(use: (redis: Redis) => Promise<T>): Promise<T> => {
    await cluster.startAlone({ program, flags: [...ZSTD_FLAGS, ...flags] });
    return await cluster.atAlone(use);
  };
  cluster.setPassword("only-for-tests");
  await withRedis(async (redis) => {
    await writeFirstPart(redis);
    await writeBufferedHash(redis, "first");
    await writeVisits(redis);
  });
  await cluster.end("SIGTERM");
  const contents = await withRedis(async (redis) => {
    await postponeVisits(redis);
    await writeSecondPart(redis, true);
    await writeBufferedHash(redis, "second");
    await writeUsers(redis, "default");
    const contents = await readAlone(redis, level);
    // Reading the contents takes long enough for a flush to the database. Repeat some edits, which leaves the values unchanged,
    // so that the binlog ends with entries that are not in the database yet.
    await writeLevelledEdits(redis, EDITED_KEY);
    await writeStagedPages(redis);
    await redis.hset("medium-hash", "field 8", "changed");
    return contents;
  });
  await cluster.end(end);
  return contents;
}

/**
 * Like `fillAlone`, but for three nodes and several tables.
 * @param how.store the manager's flags for its metadata store. By default, the metadata is stored next to the nodes' data.
 */
async function fillCluster(
  cluster: ProcessCluster,
  { program, level }: Release,
  how: { end: End; store?: readonly string[] },
) {
  const tables = tablesAt(level);
  const start = async () => {
    await cluster.startManager({ program, store: how.store });
    for (const name of NODES) {
      await cluster.startNode({ name, program, flags: name === NODES[0] ? ZSTD_FLAGS : [] });
    }
  };
  const withTable = async (table: string, write: (redis: Redis) => Promise<void>) => {
    const redis = await connectTable(cluster, table);
    await write(redis).finally(() => redis.disconnect());
  };
  const writeAll = (write: (redis: Redis, isTogether: boolean) => Promise<void>) =>
    Promise.all(
      Object.entries(tables).map(([table, { leaders }]) =>
        withTable(table, (redis) => write(redis, leaders === "Together")),
      ),
    );
  await start();
  await cluster.putCluster();
  // Enable `clientRouting: Redirect` only after the writes, because the table's leader may move while they run.
  for (const [name, { clientRouting: _, ...spec }] of Object.entries(tables)) {
    await cluster.ask((client) => client.putTable(name, putTableRequest(spec)));
  }
  await cluster.whenReady(NODES.length);
  await writeAll((redis) => writeFirstPart(redis));
  await withTable(VISITED_TABLE, writeVisits);
  await cluster.end("SIGTERM");
  await start();
  await cluster.whenReady(NODES.length);
  await withTable(VISITED_TABLE, postponeVisits);
  await writeAll((redis, isTogether) => writeSecondPart(redis, isTogether));
  await withTable("ledger", (redis) => writeUsers(redis, "ledger"));
  for (const [name, spec] of Object.entries(tables).filter(([, { clientRouting }]) => clientRouting)) {
    await cluster.ask((client) => client.putTable(name, { ...putTableRequest(spec), generation: 2 }));
  }
  // Wait until the followers have all writes, so that it does not matter which replica leads later.
  await cluster.whenReady(NODES.length);
  const contents = await readCluster(cluster, level);
  await cluster.end(how.end);
  return contents;
}

/** Fills a cluster that keeps its metadata in etcd, and exports that metadata to `etcd.json`. */
async function fillWithEtcd(cluster: ProcessCluster, release: Release) {
  if (!hasEtcd()) throw new Error("its metadata in etcd cannot be made");
  const etcd = await startEtcd();
  try {
    const contents = await fillCluster(cluster, release, { end: "SIGKILL", store: ["--etcd", etcd.url] });
    writeFileSync(join(cluster.directory, "etcd.json"), JSON.stringify(await exportKeys(etcd.url)));
    return contents;
  } finally {
    await etcd.stop();
  }
}

/** The data sets that are stored for a release, each with the function that creates it. */
const SETS: Readonly<Record<string, (cluster: ProcessCluster, release: Release) => Promise<ReleaseContents>>> = {
  "alone-stopped": (cluster, release) => fillAlone(cluster, release, { end: "SIGTERM" }),
  "alone-killed": (cluster, release) => fillAlone(cluster, release, { end: "SIGKILL" }),
  "alone-approximate": (cluster, release) => fillAlone(cluster, release, { end: "SIGKILL", flags: APPROXIMATE_FLAGS }),
  "cluster-stopped": (cluster, release) => fillCluster(cluster, release, { end: "SIGTERM" }),
  "cluster-killed": fillWithEtcd,
};

/** Writes formats.txt, with all format versions that the commit knows. */
function keepFormats(copy: ProgramCopy, target: string): void {
  const versions = readFormatRows(readFileSync(copy.path("docs/formats/README.md"), "utf8")).keys();
  writeFileSync(join(target, "formats.txt"), [...versions.map((version) => `format ${version}\n`)].sort().join(""));
}

async function main(commit: string, wanted: readonly string[]): Promise<void> {
  const target = join(import.meta.dirname, commit);
  mkdirSync(target, { recursive: true });
  const copy = new ProgramCopy(commit, ["examples", "crds", "charts", "docs", "test/releases/surface.txt"]);
  try {
    await copy.bundle();
    const { program } = copy;
    cpSync(copy.path("examples"), join(target, "examples"), { recursive: true });
    // The CRD files are symlinks into the chart, so copy their contents and not the links.
    mkdirSync(join(target, "crds"), { recursive: true });
    for (const name of readdirSync(copy.path("crds")))
      copyFileSync(copy.path(`crds/${name}`), join(target, "crds", name));
    copyFileSync(copy.path("test/releases/surface.txt"), join(target, "surface.txt"));
    keepFormats(copy, target);
    const level = levelOf(commit);
    const known = [...Object.keys(SETS), "archive"];
    const make = async (name: string): Promise<void> => {
      if (!known.includes(name)) throw new Error(`there is no set ${name}, but ${known.join(", ")}`);
      const [fill, file] = [SETS[name], join(target, `${name}.tar.br`)];
      if (fill === undefined) await makeArchive(program, level, file);
      else await keep(file, (cluster) => fill(cluster, { program, level }));
    };
    // A set spends most of its time waiting for replies, so they are made side by side.
    const results = await Promise.allSettled(
      (wanted.length === 0 ? known : wanted.filter((set) => set !== "none")).map(make),
    );
    const errors = results.flatMap((result) => (result.status === "rejected" ? [result.reason] : []));
    if (errors.length > 0) throw new AggregateError(errors, "some sets were not made");
  } finally {
    copy.remove();
  }
}

const [commit, ...wanted] = process.argv.slice(2);
if (commit === undefined) throw new Error("which commit? node test/releases/make-release.ts COMMIT [SET …]");
await main(commit, wanted);
