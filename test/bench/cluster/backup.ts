/** Measures backup and restore against a real S3 server: throughput, the lag of the newest restorable moment, and memory. */

import { randomBytes } from "node:crypto";
import { assert } from "../../../node/base/assert.ts";
import { startS3Server } from "../../support/backup/s3-server.ts";
import { RespClient } from "../../support/clients/resp-client.ts";
import { LocalClusterProcess } from "../../support/processes/local-cluster.ts";
import { formatJudgement, type Judged } from "../harness/judgement.ts";
import { cpuSecondsOf, pause, peakBytesOf } from "../harness/server-process.ts";
import { rowOf, tableOf, until } from "./moves.ts";

export const VALUE_BYTES = 1000;
const BATCH_KEYS = 200;
const WRITERS = 4;
const LOAD_MS = 20_000;
const POLL_MS = 200;
const CHECKED_KEYS = 2000;
const COLUMNS = [
  "GB",
  "base copy MB/s",
  "archiver's CPU s per GB",
  "load MB/s",
  "behind, longest s",
  "archiver MiB",
  "restore, MB/s",
];
const METHOD = `One node has a table of 16 slots with values of ${VALUE_BYTES} bytes of random text, which compress by a quarter. SeaweedFS is the S3 server, on the same
cores. The base copy is timed from the start of the archiver. Then ${WRITERS} connections overwrite keys in pipelines of ${BATCH_KEYS}, as fast as they can, for ${LOAD_MS / 1000} s.
"Behind" is the age of the newest restorable moment in the manager's status. The restore replays that log too, and fills a second table on the same node.
Memory is the peak resident size.`;

interface ArchiveLocation {
  readonly url: string;
  readonly endpoint?: string | undefined;
  readonly region?: string | undefined;
}

interface Measured {
  readonly gigabytes: number;
  readonly copyRate: number;
  readonly copyCpu: number;
  readonly loadRate: number;
  readonly behindSeconds: number;
  readonly archiverMib: number;
  readonly restoreRate: number;
}

/** The random text from which values are cut. Their offsets are far enough apart that a compressor finds no repeats. */
const TEXT = randomBytes(48_000_000).toString("base64");

export async function benchBackup({
  isQuick,
  dataScale,
}: {
  readonly isQuick: boolean;
  readonly dataScale: number;
}): Promise<string> {
  const rows: Measured[] = [];
  for (const gigabytes of isQuick ? [0.5] : [0.5, 5]) rows.push(await measure(dataScale * gigabytes));
  const [small, large] = [rows[0], rows.at(-1)] as [Measured, Measured];
  const judge = (what: string, value: number, limits: Pick<Judged, "floor" | "goal" | "isCost">): Judged => ({
    what,
    value,
    text: value.toFixed(value < 10 ? 2 : 0),
    ...limits,
  });
  const judged = [
    judge("newest restorable moment behind now, s", large.behindSeconds, { floor: 30, goal: 5, isCost: true }),
    judge("base copy, MB/s", large.copyRate, { floor: 30, goal: 100 }),
    judge("restore, MB/s", large.restoreRate, { floor: 15, goal: 60 }),
    judge("archiver's memory against the small table", large.archiverMib / small.archiverMib, {
      floor: 1.5,
      goal: 1,
      isCost: true,
    }),
  ];
  const lines = rows.map((row) => rowOf(Object.values(row).map((value) => value.toFixed(value < 10 ? 1 : 0))));
  return [METHOD, tableOf(COLUMNS, lines), formatJudgement(judged)].join("\n\n");
}

async function measure(gigabytes: number): Promise<Measured> {
  const s3 = await startS3Server();
  Object.assign(process.env, s3.env);
  const cluster = await LocalClusterProcess.create("bench", 1);
  const keyCount = (gigabytes * 1e9) / VALUE_BYTES;
  const rateSince = (fromMs: number, sizeBytes = gigabytes * 1e9) => sizeBytes / 1000 / (performance.now() - fromMs);
  try {
    const up = await cluster.up(writeManifest(cluster));
    assert(up.code === 0, up.stderr);
    let written = 0;
    const writeUntil = (isDone: () => boolean) =>
      write(cluster, () => (isDone() ? undefined : [written++, (written - 1) % keyCount]));
    await writeUntil(() => written >= keyCount);

    await cluster.apply(writeManifest(cluster, s3.location()));
    await until(20, async () => cluster.pidOf("archiver") !== undefined);
    const archiver = cluster.pidOf("archiver") as number;
    const copyFromMs = performance.now();
    await until(POLL_MS, async () => cluster.log("archiver").includes("base copy complete"));
    const copy = { copyRate: rateSince(copyFromMs), copyCpu: cpuSecondsOf(archiver) / gigabytes };
    await cluster.restorable(Date.now() - 1000);

    const loadFromMs = performance.now();
    const isOver = () => performance.now() > loadFromMs + LOAD_MS;
    const [behindSeconds] = await Promise.all([watchLag(cluster, isOver), writeUntil(isOver)]);
    const loadRate = rateSince(loadFromMs, (written - keyCount) * VALUE_BYTES);
    const named = await cluster.pika("backup", "create", "end", "--wait");
    assert(named.code === 0, named.stderr);
    const archiverMib = peakBytesOf(archiver) / 2 ** 20;

    const restoreFromMs = performance.now();
    const restore = { table: "default", backup: "end" };
    await cluster.apply(writeManifest(cluster, s3.location(), { restore }));
    await until(POLL_MS, () => isRestored(cluster));
    const restoreRate = rateSince(restoreFromMs);
    await compare([cluster, cluster], keyCount);
    return { gigabytes, ...copy, loadRate, behindSeconds, archiverMib, restoreRate };
  } finally {
    await cluster.remove();
    await s3.stop();
  }
}

export function writeManifest(cluster: LocalClusterProcess, archive?: ArchiveLocation, clone?: object): string {
  const document = (kind: string, name: string, spec: object) =>
    JSON.stringify({ apiVersion: "pika.io/v1alpha1", kind, metadata: { name }, spec });
  const table = {
    clusterRef: { name: "bench" },
    slots: 16,
    replicas: 1,
    leaders: "Spread",
    replication: "Asynchronous",
  };
  const { url, endpoint, region } = archive ?? {};
  const backup = archive && { url, endpoint, region, tables: ["default"] };
  const documents = [
    document("PikaCluster", "bench", { nodes: { replicas: 1, config: { memoryBytes: "1Gi" } }, backup }),
    document("PikaTable", "default", table),
    ...(clone === undefined ? [] : [document("PikaTable", "clone", { ...table, access: "Open", ...clone })]),
  ];
  return cluster.write("cluster.yaml", documents.join("\n---\n"));
}

/** @param next returns the index of the next value and the index of its key, or undefined to stop writing. */
export async function write(
  cluster: LocalClusterProcess,
  next: () => readonly [number, number] | undefined,
): Promise<void> {
  const nextBatch = () =>
    Array.from({ length: BATCH_KEYS }, next).flatMap((numbers) => {
      if (numbers === undefined) return [];
      const from = (numbers[0] * 1009) % (TEXT.length - VALUE_BYTES);
      return [["SET", `key:${numbers[1]}`, TEXT.slice(from, from + VALUE_BYTES)]];
    });
  const run = async () => {
    const client = await RespClient.connect(cluster.clientPort(0));
    for (let batch = nextBatch(); batch.length > 0; batch = nextBatch()) await client.askAll(batch);
    client.close();
  };
  await Promise.all(Array.from({ length: WRITERS }, run));
}

async function watchLag(cluster: LocalClusterProcess, isOver: () => boolean): Promise<number> {
  let longestMs = 0;
  for (; !isOver(); await pause(POLL_MS)) {
    const { backup } = await cluster.ask();
    longestMs = Math.max(longestMs, Date.now() - (backup?.restorableUntilMs ?? 0));
  }
  return longestMs / 1000;
}

export async function isRestored(cluster: LocalClusterProcess): Promise<boolean> {
  const manager = cluster.connect();
  const { restore } = await manager.table("clone").finally(() => manager.close());
  assert(restore?.progress?.problem === undefined, `the restore goes on: ${restore?.progress?.problem?.message}`);
  return restore?.state === "restored";
}

/** Compares the table `default` of the first cluster with `clone` of the second. */
export async function compare(
  [source, target]: readonly [LocalClusterProcess, LocalClusterProcess],
  keyCount: number,
): Promise<void> {
  const keys = Array.from({ length: CHECKED_KEYS }, (_, i) => `key:${Math.floor((i * keyCount) / CHECKED_KEYS)}`);
  const read = async (cluster: LocalClusterProcess, table: string) => {
    const client = await RespClient.connect(cluster.clientPort(0));
    await client.ask("AUTH", table, "any");
    return (await client.askAll([["DBSIZE"], ...keys.map((key) => ["GET", key])]).finally(() => client.close())).join();
  };
  assert(
    (await read(target, "clone")) === (await read(source, "default")),
    "the clone has the table's keys and values",
  );
}
