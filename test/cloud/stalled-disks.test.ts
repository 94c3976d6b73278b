/** Tests a leader whose disk system calls hang, while a client writes through another node over one connection. */

import { expect, onTestFinished, test } from "vitest";
import { delay, SystemClock } from "../../node/base/clock.ts";
import type { TableSpec } from "../../node/meta/api/manager-api.ts";
import { drawColdKey, fillColdKeys, Repeater, SMALL_CACHE } from "../support/cloud/disk-load.ts";
import { DEFAULT_FAILOVER, printFigures, startInCloud } from "../support/cloud/scenario.ts";
import { stallDiskCalls } from "../support/cloud/stall.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import type { ProcessCluster } from "../support/processes/process-cluster.ts";
import { PIKA, run } from "../support/processes/program.ts";
import { waitFor } from "../support/wait-for.ts";

const clock = new SystemClock({ keepsAlive: true });
const RESUMED_MS = 12_000;
/** The wait after a stall. It exceeds the 10 s after which a node that recovered from any other fault would get slots back. */
const RETURN_MS = 15_000;
const TABLE = { slots: 4, replicas: 3 };
const TABLES: Record<string, Partial<TableSpec>> = {
  synchronous: TABLE,
  asynchronous: { ...TABLE, replication: "Asynchronous" },
  consistent: { ...TABLE, consistency: "Consistent" },
};
/** One key of each slot. */
const KEYS = ["a", "b", "c", "d"];

async function stall(cluster: ProcessCluster, node: string, { seconds = 25, holdsReads = false } = {}) {
  const resume = await stallDiskCalls(cluster.member(node).process.pid, { holdsReads });
  await delay(clock, 1000 * seconds).finally(resume);
}

async function listSlowDisks(cluster: ProcessCluster): Promise<string[]> {
  const { findings = [] } = await cluster.ask((client) => client.status());
  return findings.flatMap(({ reason, title }) => (reason === "DiskSlow" ? title : []));
}

test.each(Object.keys(TABLES).flatMap((kind) => ["everysec", "always", "no"].map((fsync) => [kind, fsync] as const)))(
  "writes resume when the leader's syncs stall twice, and its slots stay away: %s, fsync %s",
  async (kind, fsync) => {
    const { cluster } = await startInCloud({ volume: "gp3", nodeFlags: ["--fsync", fsync] });
    await cluster.create({ ...TABLES[kind] }, DEFAULT_FAILOVER);
    const [leader = "", other = ""] = await cluster.byLeads();
    const redis = cluster.client(other);
    const writer = Repeater.start(100, () => Promise.all(KEYS.map((key) => redis.incr(key))));
    await waitFor(() => writer.successCount > 30);
    const rounds = [];
    for (let round = 0; round < 2; round++) {
      await stall(cluster, leader);
      await delay(clock, RETURN_MS);
      rounds.push({ pauseMs: writer.takeLongestGapMs(), leads: await cluster.leadsOf(leader) });
    }
    const findings = await listSlowDisks(cluster);
    printFigures({ rounds, findings, errors: writer.errorCount });
    for (const { pauseMs } of rounds) expect(pauseMs).toBeLessThan(RESUMED_MS);
    expect(rounds.map(({ leads }) => leads)).toEqual([0, 0]);
    expect(findings).toEqual([`The disk of ${leader} is slow`]);
    const { successCount } = writer;
    for (const key of KEYS) expect(Number(await redis.get(key))).toBeGreaterThanOrEqual(successCount);
  },
);

test.each(Object.keys(TABLES).flatMap((kind) => ["blocking", "background"].map((reads) => [kind, reads] as const)))(
  "cold reads resume when the leader's reads stall: %s, %s reads",
  async (kind, reads) => {
    const { cluster, cloud } = await startInCloud({ volume: "unlimited", nodeFlags: SMALL_CACHE });
    await cluster.create({ ...TABLES[kind], leaders: "Together" });
    await fillColdKeys(cluster);
    await cluster.putCluster(DEFAULT_FAILOVER);
    const [leader = "", other = ""] = await cluster.byLeads();
    // A node reads on its command thread as long as reads hit the page cache, and switches to background reads
    // once they hit the disk.
    if (reads === "background") await cloud.volume(leader).dropPageCache();
    await cloud.volume(leader).limit("small");
    const redis = cluster.client(other);
    const reader = Repeater.start(20, () => redis.getBuffer(drawColdKey()));
    await waitFor(() => reader.successCount > 200, { timeoutMs: 30_000 });
    await stall(cluster, leader, { seconds: 15, holdsReads: true });
    const figures = { pauseMs: reader.takeLongestGapMs(), leads: await cluster.leadsOf(leader) };
    printFigures(figures);
    expect(figures.pauseMs).toBeLessThan(RESUMED_MS);
    expect([figures.leads, reader.errorCount]).toEqual([0, 0]);
  },
);

test("pika status prints the manager's answer and exits, although listing a node's directory does not return", async () => {
  const cluster = await LocalClusterProcess.create("demo", 1);
  onTestFinished(() => cluster.remove());
  const manifest = cluster.manifestOf({ nodes: { replicas: 1 } }, { default: { slots: 2, replicas: 1 } });
  expect(await cluster.up(cluster.writeManifest(manifest))).toMatchObject({ code: 0 });
  const hold = ["--trace=getdents64", "--inject=getdents64:delay_enter=30s", "-P", cluster.dataOf("node-0")];
  // strace keeps running while it delays a system call, so a shell wrapper reports when the command itself exits.
  const timed = [
    "bash",
    "-c",
    '"$0" "$@"; echo "exit $? after $SECONDS s"',
    PIKA,
    "status",
    "--data-dir",
    cluster.dataDir,
  ];
  const { stdout } = await run("strace", ["--follow-forks", "--output=/dev/null", ...hold, ...timed]);
  const seconds = Number(/exit 0 after (\d+) s/.exec(stdout)?.[1]);
  printFigures({ seconds });
  expect(seconds).toBeLessThan(15);
  expect(stdout).toContain("demo-nodes-0");
  expect(stdout).toContain("takes over 3 s");
});
