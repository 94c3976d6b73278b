/**
 * Measures a standby against a real S3 server: its initial sync compared with a restore, its lag under writes, and its promotion.
 */

import { rmSync } from "node:fs";
import { join } from "node:path";
import { startS3Server } from "../../support/backup/s3-server.ts";
import { RespClient } from "../../support/clients/resp-client.ts";
import { LocalClusterProcess } from "../../support/processes/local-cluster.ts";
import { succeed } from "../../support/processes/program.ts";
import { formatJudgement, type Judged } from "../harness/judgement.ts";
import { cpuSecondsOf, pause, peakBytesOf } from "../harness/server-process.ts";
import { compare, isRestored, VALUE_BYTES, write, writeManifest } from "./backup.ts";
import { rowOf, tableOf, until } from "./moves.ts";

const LOAD_BYTES_PER_SECOND = 5e6;
const LOAD_MS = 40_000;
const WARM_UP_MS = 10_000;
/** The standby's apply delay. It exceeds `LOAD_MS`, so the standby applies the writes after the source has gone idle. */
const DELAY_MS = 50_000;
const POLL_MS = 100;
const COLUMNS = [
  "GB",
  "restore MB/s",
  "fill MB/s",
  "load MB/s",
  "archive's lag s",
  "standby's lag s",
  "lag on shared cores s",
  "promotion s",
  "replicator MiB",
  "standby's CPU s per s",
];
const METHOD = `Two clusters of one node each share SeaweedFS, all on the same cores. The table has 16 slots with values of ${VALUE_BYTES} bytes of random text.
The second cluster restores the archive, starts again empty, and fills a standby. Both are timed from \`pika apply\` until they serve reads.
Then random keys are overwritten at ${LOAD_BYTES_PER_SECOND / 1e6} MB/s for ${LOAD_MS / 1000} s. A lag is the greatest age of a moment in a manager's status.
The first time, the standby has a delay of ${DELAY_MS / 1000} s, so each cluster has the cores to itself, as in two regions. The archive's lag is added to the standby's above its delay.
The second time it has no delay, and both clusters share the cores. The promotion begins when those writes end, and is timed from the start of \`pika promote\` to the first accepted write.`;

export async function benchStandby({ isQuick }: { readonly isQuick: boolean }): Promise<string> {
  const row = await measure(isQuick ? 0.5 : 5);
  const judge = (what: string, value: number, limits: Pick<Judged, "floor" | "goal" | "isCost">): Judged => ({
    what,
    value,
    text: value.toFixed(2),
    ...limits,
  });
  const judged = [
    judge("lag with separate cores, s", row.archiveLag + row.standbyLag, { floor: 15, goal: 5, isCost: true }),
    judge("lag with shared cores, s", row.sharedLag, { floor: 15, goal: 5, isCost: true }),
    judge("from the promotion to the first write, s", row.promotionSeconds, { floor: 30, goal: 5, isCost: true }),
    judge("first fill against a restore", row.fillRate / row.restoreRate, { floor: 1, goal: 3 }),
  ];
  const line = rowOf(Object.values(row).map((value) => value.toFixed(value < 10 ? 1 : 0)));
  return [METHOD, tableOf(COLUMNS, [line]), formatJudgement(judged)].join("\n\n");
}

async function measure(gigabytes: number) {
  const s3 = await startS3Server();
  Object.assign(process.env, s3.env);
  const [primary, second] = [
    await LocalClusterProcess.create("bench", 1),
    await LocalClusterProcess.create("bench", 1),
  ];
  const keyCount = (gigabytes * 1e9) / VALUE_BYTES;
  const { url, endpoint, region } = s3.location();
  const source = { url, endpoint, region, table: "default" };
  const timeFill = async (fields: object, isDone: () => Promise<boolean>) => {
    await succeed(second.up(writeManifest(second)));
    const fromMs = performance.now();
    await succeed(second.apply(writeManifest(second, undefined, fields)));
    await until(POLL_MS, isDone);
    return (gigabytes * 1e6) / (performance.now() - fromMs);
  };
  try {
    await succeed(primary.up(writeManifest(primary)));
    let written = 0;
    await write(primary, () => (written < keyCount ? [written, written++] : undefined));
    await succeed(primary.apply(writeManifest(primary, s3.location())));
    await until(POLL_MS, async () => (await primary.ask()).backup?.restorableUntilMs !== undefined);
    await untilIdle(primary);

    const restoreRate = await timeFill({ restore: source }, () => isRestored(second));
    await second.down();
    rmSync(join(second.dataDir, second.cluster), { recursive: true });
    const fillRate = await timeFill(
      { replicaOf: source },
      async () => (await second.standbyOf("clone"))?.state === "Following",
    );
    await untilIdle(second);

    const setDelay = (delaySeconds: number) =>
      succeed(second.apply(writeManifest(second, undefined, { replicaOf: { ...source, delaySeconds } })));
    const pids = ["node-0", "replicator-clone"].map((name) => second.pidOf(name) as number);
    const cpuSeconds = () => pids.reduce((sum, pid) => sum + cpuSecondsOf(pid), 0);
    const askArchive = async () => (await primary.ask()).backup?.restorableUntilMs;
    const askStandby = async () => (await second.standbyOf("clone"))?.reachedMs;

    await setDelay(DELAY_MS / 1000);
    const appliedFromMs = performance.now() + DELAY_MS;
    const [loadRate, archiveLag] = await Promise.all([writeSteadily(primary, keyCount), watchLag(askArchive)]);
    await pause(appliedFromMs - performance.now());
    const cpuBefore = cpuSeconds();
    const standbyLag = (await watchLag(askStandby)) - DELAY_MS / 1000;
    const cpu = (cpuSeconds() - cpuBefore) / (LOAD_MS / 1000);

    await setDelay(0);
    await untilIdle(second);
    const [, sharedLag] = await Promise.all([writeSteadily(primary, keyCount), watchLag(askStandby)]);
    const replicatorMib = peakBytesOf(pids[1] as number) / 2 ** 20;
    const promotionSeconds = await timePromotion(primary, second);
    await compare([primary, second], keyCount);
    const lags = { archiveLag, standbyLag, sharedLag };
    return { gigabytes, restoreRate, fillRate, loadRate, ...lags, promotionSeconds, replicatorMib, cpu };
  } finally {
    await Promise.all([primary.remove(), second.remove()]);
    await s3.stop();
  }
}

/** Waits for the compactions of the previous step to finish. */
async function untilIdle(cluster: LocalClusterProcess): Promise<void> {
  const pid = cluster.pidOf("node-0") as number;
  let last = cpuSecondsOf(pid);
  await until(1000, async () => {
    const before = last;
    last = cpuSecondsOf(pid);
    return last - before < 0.25;
  });
}

/** Overwrites random keys at a steady rate for `LOAD_MS`. Returns the achieved rate in MB/s. */
async function writeSteadily(cluster: LocalClusterProcess, keyCount: number): Promise<number> {
  const fromMs = performance.now();
  let count = 0;
  for (let nowMs = fromMs; nowMs < fromMs + LOAD_MS; nowMs = performance.now()) {
    const due = ((nowMs - fromMs) / 1000) * (LOAD_BYTES_PER_SECOND / VALUE_BYTES);
    const next = () => [Math.floor(Math.random() * 1e6), Math.floor(Math.random() * keyCount)] as const;
    await write(cluster, () => (count < due && ++count ? next() : undefined));
    await pause(POLL_MS);
  }
  return (count * VALUE_BYTES) / 1000 / (performance.now() - fromMs);
}

/**
 * Polls a timestamp during the load, and returns its greatest lag behind the clock, in seconds.
 * Skips the first `WARM_UP_MS`, because the archive of an idle source can be up to 30 s behind.
 */
async function watchLag(askMoment: () => Promise<number | undefined>): Promise<number> {
  const endMs = performance.now() + LOAD_MS;
  let longestMs = 0;
  for (await pause(WARM_UP_MS); performance.now() < endMs; await pause(2 * POLL_MS)) {
    const momentMs = (await askMoment()) ?? 0;
    longestMs = Math.max(longestMs, Date.now() - momentMs);
  }
  return longestMs / 1000;
}

/**
 * Returns the seconds from `pika promote` until the standby accepts a write.
 * Promotes to a named backup, so that the two tables can be compared afterwards.
 */
async function timePromotion(primary: LocalClusterProcess, standby: LocalClusterProcess): Promise<number> {
  await succeed(primary.pika("backup", "create", "end"));
  const client = await RespClient.connect(standby.clientPort(0));
  await client.ask("AUTH", "clone", "any");
  const fromMs = performance.now();
  const promoting = succeed(standby.pika("promote", "clone", "--backup", "end", "--yes"));
  await until(20, async () => (await client.ask("DEL", "absent").catch(() => undefined)) === 0);
  const seconds = (performance.now() - fromMs) / 1000;
  client.close();
  await promoting;
  return seconds;
}
