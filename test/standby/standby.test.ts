/** Standby tables in a second cluster, with real processes and a real S3 server, under load and faults. */

import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { isProxyVariable } from "../../node/base/network/proxy-choice.ts";
import { Application } from "../migration/application.ts";
import { listDifferences, readContents } from "../migration/checker.ts";
import { hasCommit, ProgramCopy } from "../releases/program-copy.ts";
import { NEWEST_RELEASE } from "../releases/releases.ts";
import { type S3Proxy, startS3Proxy } from "../support/backup/s3-proxy.ts";
import { hasS3Server, type S3Server, startS3Server } from "../support/backup/s3-server.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { succeed } from "../support/processes/program.ts";
import { eventually, waitFor } from "../support/wait-for.ts";
import { Bank, connect } from "./bank.ts";

const PATIENCE_MS = 120_000;

/** Every source table is configured to lose no acknowledged write in a failover, so none may be missing after a switchover. */
const TABLES = {
  together: { prefix: "", shape: { slots: 8, leaders: "Together" }, primary: { consistency: "Consistent" } },
  spread: { prefix: "{bank}", shape: { slots: 8 }, primary: { replicas: 2 } },
  ranges: {
    prefix: "bank:",
    shape: { distribution: "Range", splitKeys: ["c", "l", "s"], leaders: "Together" },
    primary: { consistency: "Consistent" },
  },
};
type Name = keyof typeof TABLES;
const NAMES = Object.keys(TABLES) as Name[];

let s3: S3Server;
let proxy: S3Proxy;

/** A region is a local cluster. Regions share nothing but an S3 bucket. */
type Region = LocalClusterProcess;
const archives = new Map<Region, object>();

async function createRegion(
  name: string,
  shape: { nodeCount: number; config?: object; detectionSeconds?: number },
): Promise<Region> {
  const { nodeCount, config, detectionSeconds } = shape;
  const { url, region } = s3.location(`${name}-${archives.size}`);
  const backup = { url, region, endpoint: proxy.endpoint };
  const created = await LocalClusterProcess.create(name, nodeCount);
  onTestFinished(() => created.remove());
  created.spec = {
    nodes: { replicas: nodeCount, config },
    manager: { replicas: 1 },
    failover: { detectionSeconds },
    backup,
  };
  archives.set(created, backup);
  return created;
}

function declareOpen(region: Region): string {
  for (const name of region.tables.keys()) region.edit(name, { access: "Open" });
  return region.declare();
}

const up = (region: Region) => succeed(region.up(declareOpen(region)));
const apply = (region: Region, ...flags: string[]) => succeed(region.apply(declareOpen(region), flags));
/** The `spec.replicaOf` with which a standby follows a table of the region. */
const sourceOf = (region: Region, table: string, more = {}) => ({ ...archives.get(region), table, ...more });
/** The processes that hold the table's first slot, the leader first. */
const holdersOf = async (region: Region, table: string) =>
  ((await region.holdersOf(table))[0] ?? []).map((node) => `node-${node}`);

/** Resolves when the standby has applied every write that its source acknowledged up to `timeMs`. */
async function reach(region: Region, table: string, timeMs = Date.now()): Promise<void> {
  await eventually(
    () => region.standbyOf(table),
    (status) => status?.state === "Following" && (status.reachedMs ?? 0) >= timeMs,
    PATIENCE_MS,
  );
}

/** Starts both workloads, `Application` and `Bank`, on one table. */
async function startLoad(url: string, bank: Bank, firstRound = 0) {
  const application = new Application({ urls: [url], databases: [0, 3] }, { firstRound, pauseMs: 100 });
  if (firstRound === 0) await application.fill();
  application.start();
  bank.start(url);
  const stop = () => Promise.all([application.stop(), bank.stop()]);
  onTestFinished(async () => void (await stop()));
  return { stop, work: () => Promise.all([application.work(5), bank.work()]) };
}

async function expectEqualTables(source: string, target: string): Promise<void> {
  const read = (url: string) =>
    waitFor(() => readContents({ urls: [url], databases: [0, 3] }), { timeoutMs: PATIENCE_MS });
  const [wanted, found] = await Promise.all([read(source), read(target)]);
  expect(listDifferences(wanted, found).slice(0, 20)).toEqual([]);
  expect([...wanted.keys()]).toEqual(expect.arrayContaining(["0 lottery", "0 ledger", "3 idle-stream"]));
}

async function call(url: string, name: string, ...args: (string | number)[]): Promise<unknown> {
  const redis = connect(url);
  return await redis.call(name, ...args).finally(() => redis.disconnect());
}

async function writeMegabytes(url: string, name: string, count: number): Promise<void> {
  const redis = connect(url);
  for (let index = 0; index < 4 * count; index++) await redis.set(`${name}:${index % 8}`, `${index}`.padEnd(250_000));
  redis.disconnect();
}

/** Restores the source's archive into a new table, at the time that the promoted standby had reached, and compares the two. */
async function expectEqualToRestore(region: Region, table: string, source: object): Promise<void> {
  const reachedMs = (await region.standbyOf(table))?.reachedMs as number;
  const clone = `${table}-restored`;
  region.tables.set(clone, { slots: 2, replicas: 1, restore: { ...source, time: new Date(reachedMs).toISOString() } });
  await apply(region);
  await waitFor(() => call(region.urlOf(clone), "DBSIZE"), { timeoutMs: PATIENCE_MS, what: "the restore" });
  await expectEqualTables(region.urlOf(clone), region.urlOf(table));
}

describe.runIf(hasS3Server())("a standby in another cluster", () => {
  beforeAll(async () => {
    s3 = await startS3Server();
    for (const [name, value] of Object.entries(s3.env)) vi.stubEnv(name, value);
    for (const name of Object.keys(process.env).filter(isProxyVariable)) vi.stubEnv(name, undefined);
    proxy = await startS3Proxy(s3.port);
  });

  afterEach(() => proxy.setFault("none"));

  afterAll(async () => {
    await proxy?.stop();
    await s3?.stop();
    vi.unstubAllEnvs();
  });

  test("loses nothing in a planned switchover, and equals a restore if it is promoted after its source is destroyed", async () => {
    const [east, west] = [await createRegion("east", { nodeCount: 3 }), await createRegion("west", { nodeCount: 3 })];
    for (const name of NAMES) east.tables.set(name, { ...TABLES[name].shape, ...TABLES[name].primary });
    await up(east);
    const banks = new Map(NAMES.map((name) => [name, new Bank(TABLES[name].prefix)]));
    const startLoads = (region: Region, firstRound: number) =>
      Promise.all([...banks].map(([name, bank]) => startLoad(region.urlOf(name), bank, firstRound)));
    let loads = await startLoads(east, 0);
    const work = () => Promise.all(loads.map((load) => load.work()));
    await work();

    for (const name of NAMES) west.tables.set(name, { ...TABLES[name].shape, replicaOf: sourceOf(east, name) });
    await up(west);
    for (const name of NAMES) {
      await reach(west, name);
      await expect(call(west.urlOf(name), "SET", "k", "v")).rejects.toThrow(/^READONLY .*standby/);
      expect(await call(west.urlOf(name), "GET", "database")).toBe("0");
    }
    for (const name of NAMES) {
      await east.killLeader(name);
      await west.killLeader(name);
      await west.kill(`replicator-${name}`);
      await work();
    }

    for (const name of NAMES) east.edit(name, { readOnly: true });
    await east.ready(PATIENCE_MS);
    await apply(east, "--wait");
    await succeed(east.pika("backup", "create", "switch", "--wait"));
    await Promise.all(loads.map((load) => load.stop()));
    for (const [name, bank] of banks) {
      await succeed(west.pika("promote", name, "--backup", "switch", "--yes"));
      const transfers = await bank.audit(west.urlOf(name));
      expect(bank.acknowledged.filter((number) => !transfers.has(number))).toEqual([]);
      await expectEqualTables(east.urlOf(name), west.urlOf(name));
      west.tables.set(name, { ...TABLES[name].shape, ...TABLES[name].primary, quota: { maxBytes: "1Gi" } });
    }
    await apply(west, "--wait");
    await west.ready(PATIENCE_MS);
    for (const name of NAMES) await succeed(west.pika("verify", name));

    loads = await startLoads(west, 100_000);
    await work();
    await west.restorable(Date.now());
    for (const name of NAMES) {
      east.tables.set(name, { replicaOf: sourceOf(west, name) });
      await apply(east, "--recreate", name);
    }
    await work();
    for (const name of NAMES) await reach(east, name);
    await west.destroy();
    await Promise.all(loads.map((load) => load.stop()));
    for (const [name, bank] of banks) {
      // The source was destroyed while clients wrote, so the archived logs of its slots may end at different times.
      const { code, stdout, stderr } = await east.pika("promote", name, "--yes");
      expect(code, stdout + stderr).toBe(stdout.includes("ends earlier") ? 3 : 0);
      east.edit(name, { replicaOf: sourceOf(west, name, { promote: {} }) });
      await bank.audit(east.urlOf(name));
    }
    for (const name of NAMES) await expectEqualToRestore(east, name, sourceOf(west, name));
  });

  test("recovers from lost writes and an archive gap, and can be promoted without the bucket or its old replicator", async () => {
    const config = { followerLogBytes: "4Mi", segmentBytes: "1Mi", diskWatermarkBytes: "64Mi" };
    const east = await createRegion("east", { nodeCount: 3, config, detectionSeconds: 5 });
    const west = await createRegion("west", { nodeCount: 2 });
    east.tables.set("bank", { slots: 4, replicas: 2, leaders: "Together", replication: "Asynchronous" });
    west.tables.set("bank", { leaders: "Together", replicaOf: sourceOf(east, "bank") });
    await up(east);
    const [leader, follower] = (await holdersOf(east, "bank")) as [string, string];
    const other = [0, 1, 2].find((node) => ![leader, follower].includes(`node-${node}`));
    const url = east.urlOf("bank", other);
    const bank = new Bank("");
    const load = await startLoad(url, bank);
    await load.work();
    await up(west);
    await reach(west, "bank");
    const repairs = (cause: string) => west.log("replicator-bank").includes(`"${cause}"`);

    const thawFollower = east.pause(follower);
    // The paused follower is killed below, so that it loses the writes that are waiting in its socket buffer.
    const followerPid = east.pidOf(follower) as number;
    await call(url, "SET", "doomed", "1").catch(async (error) => {
      thawFollower();
      throw error;
    });
    await eventually(
      () => call(west.urlOf("bank"), "GET", "doomed"),
      (value) => value === "1",
      PATIENCE_MS,
    );
    const thawLeader = east.pause(leader);
    process.kill(followerPid, "SIGKILL");
    const failOver = async () => {
      const result = await east.pika("failover", leader.replace("node", "east-nodes"), "--accept-data-loss");
      if ((await holdersOf(east, "bank"))[0] !== follower) throw new Error(result.stdout + result.stderr);
      return true;
    };
    // Keep the old leader paused until the new one serves. Before that, the new leader would still fetch the old one's log.
    await waitFor(failOver, { timeoutMs: PATIENCE_MS, what: "the failover" }).then(load.work).finally(thawLeader);
    await reach(west, "bank");
    expect(await call(url, "GET", "doomed")).toBeNull();
    expect(await call(west.urlOf("bank"), "GET", "doomed")).toBeNull();
    expect(repairs("LostWrites")).toBe(true);

    const thawArchiver = east.pause("archiver");
    try {
      await writeMegabytes(url, "large", 150);
      // Nodes give up the archiver's log only when their disks have no room for it.
      config.diskWatermarkBytes = "1024Gi";
      await apply(east);
      for (const node of [0, 1, 2]) {
        const readInfo = () => call(east.urlOf("bank", node), "INFO", "everything");
        await eventually(readInfo, (info) => Number(/binlog_segments:(\d+)/.exec(`${info}`)?.[1]) < 40, PATIENCE_MS);
      }
      config.diskWatermarkBytes = "64Mi";
      await apply(east);
      await load.work();
    } finally {
      thawArchiver();
    }
    await reach(west, "bank");
    expect(repairs("Gap")).toBe(true);
    await west.ready(PATIENCE_MS);
    await reach(west, "bank");

    await east.destroy();
    proxy.setFault("silent");
    await west.kill("replicator-bank");
    await west.killLeader("bank");
    await load.stop();
    const promoted = await west.pika("promote", "bank", "--yes");
    expect(promoted.code, promoted.stdout + promoted.stderr).toBe(3);
    await bank.audit(west.urlOf("bank"));
    proxy.setFault("none");
    west.edit("bank", { replicaOf: sourceOf(east, "bank", { promote: {} }) });
    await expectEqualToRestore(west, "bank", sourceOf(east, "bank"));
    expect(await call(west.urlOf("bank"), "SET", "k", "v")).toBe("OK");
  });

  test.runIf(hasCommit(NEWEST_RELEASE, "a standby of a released source"))(
    "can follow a source of the previous release with a delay, and be promoted to the moment before a mistake",
    async () => {
      const released = new ProgramCopy(NEWEST_RELEASE);
      onTestFinished(() => released.remove());
      const [east, west] = [await createRegion("east", { nodeCount: 1 }), await createRegion("west", { nodeCount: 1 })];
      east.program = released.program;
      east.tables.set("bank", { slots: 4, leaders: "Together" });
      west.tables.set("bank", { replicaOf: sourceOf(east, "bank", { delaySeconds: 15 }) });
      await up(east);
      const bank = new Bank("");
      const load = await startLoad(east.urlOf("bank"), bank);
      await up(west);
      await reach(west, "bank");
      expect((await west.standbyOf("bank"))?.lagSeconds).toBeGreaterThanOrEqual(15);
      await load.stop();
      const before = await readContents({ urls: [east.urlOf("bank")], databases: [0, 3] });
      const timeMs = Date.now();
      await waitFor(() => Date.now() > timeMs);
      await call(east.urlOf("bank"), "FLUSHALL");
      await succeed(west.pika("promote", "bank", "--time", new Date(timeMs).toISOString(), "--yes"));
      const after = await readContents({ urls: [west.urlOf("bank")], databases: [0, 3] });
      expect(listDifferences(before, after)).toEqual([]);
      expect((await bank.audit(west.urlOf("bank"))).size).toBe(bank.acknowledged.length);
    },
  );
});
