/**
 * Tests live migrations under load and faults, with real processes. Run it with `make test-long PART=migration`.
 * A full pass of the import repairs every earlier mistake, and would hide a bug. Each fault that the source does not report to
 * the import therefore has a test in which it is the last fault.
 */

import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { install } from "../apps/languages.ts";
import { installCondaProgram } from "../support/conda.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import type { ProcessOptions } from "../support/processes/pika-process.ts";
import { NEWER_SERVERS, programOf } from "../support/redis/field-servers.ts";
import { makeFolder } from "../support/temporary-folder.ts";
import { waitFor } from "../support/wait-for.ts";
import { Application } from "./application.ts";
import type { Place } from "./checker.ts";
import { FollowingImport } from "./following-import.ts";
import { startJobQueue } from "./job-queue.ts";
import { expectEqual, finishAndCompare, PATIENCE_MS, prepare } from "./migration-steps.ts";
import { MUTANTS, withMutant } from "./mutants.ts";
import { type Source, startClusterSource, startSingleSource } from "./sources.ts";

let cluster: LocalClusterProcess;

function writeManifest(isOrdersReadOnly = false): string {
  const spec = { nodes: { replicas: 3 }, manager: { replicas: 1 }, backup: { url: cluster.archiveUrl } };
  const orders = { slots: 4, replicas: 2, ...(isOrdersReadOnly && { readOnly: true }) };
  const ranges = { consistency: "Consistent", distribution: "Range", splitKeys: ["c", "p"] };
  return cluster.writeManifest(cluster.manifestOf(spec, { orders, ranges }));
}

/** Sets `readOnly` of the table `orders`, and resolves when the change is in effect. */
async function setOrdersReadOnly(isReadOnly: boolean): Promise<void> {
  await cluster.ready(PATIENCE_MS);
  expect(await cluster.apply(writeManifest(isReadOnly), ["--wait"])).toMatchObject({ code: 0 });
}

beforeAll(async () => {
  for (const pinned of [NEWER_SERVERS.redis8, NEWER_SERVERS.valkey9]) installCondaProgram(pinned, pinned.name);
  install("javascript", (line) => process.stderr.write(`${line}\n`));
  cluster = await LocalClusterProcess.create("c", 3);
  expect(await cluster.up(writeManifest())).toMatchObject({ code: 0 });
});
afterAll(() => cluster.remove());

interface Writers {
  readonly application: Application;
  work(): Promise<void>;
  stop(): Promise<void>;
}

/**
 * Starts the application and the job queue.
 * @param after earlier writers whose data is already there. If it is absent, the initial data is written first.
 */
async function startWriters(place: Place, after?: Writers): Promise<Writers> {
  const application = new Application(place, { firstRound: after?.application.round ?? 0 });
  const jobs = startJobQueue(place);
  const stop = async () => void (await Promise.all([application.stop(), jobs.stop()]));
  onTestFinished(stop);
  if (after === undefined) await application.fill();
  application.start();
  return { application, stop, work: async () => void (await Promise.all([application.work(), jobs.work(3)])) };
}

async function follow(args: readonly string[], options: ProcessOptions = {}): Promise<FollowingImport> {
  const following = new FollowingImport(args, { folder: makeFolder(), ...options });
  onTestFinished(() => following.kill());
  await following.inSync();
  return following;
}

interface Migration {
  readonly following: FollowingImport;
  readonly writers: Writers;
}

/** Migrates the source into the table `orders` under load, and compares them. `disturb` runs once the import is in sync. */
async function moveIn(source: Source, disturb: (migration: Migration) => Promise<void>, options?: ProcessOptions) {
  const table = await prepare(cluster, "orders", source.place.databases);
  const writers = await startWriters(source.place);
  const following = await follow([source.url, cluster.urlOf("orders")], options);
  await writers.work();
  await disturb({ following, writers });
  await writers.work();
  await writers.stop();
  const comparison = await finishAndCompare(following, source.place, table);
  expect([...comparison.contents.keys()]).toContain("0 bull:{mail}:completed");
  return { table, writers, comparison };
}

async function restart({ following, writers }: Migration): Promise<void> {
  await following.kill();
  await writers.work();
  await following.restart();
  await following.inSync();
}

/**
 * Completes a migration out of `orders`: makes the table read-only, finishes the import and compares. The writers keep running,
 * and must get READONLY errors.
 */
async function leaveTable({ following, writers }: Migration, table: Place, target: Place): Promise<void> {
  await writers.work();
  onTestFinished(() => setOrdersReadOnly(false));
  await setOrdersReadOnly(true);
  expectEqual(await finishAndCompare(following, table, target));
  await waitFor(() => writers.application.lastError.includes("READONLY"));
}

describe("a live migration into a table and back", () => {
  test.each([
    ["Redis 7.0", () => startSingleSource("redis-server")],
    ["Redis 8", () => startSingleSource(programOf(NEWER_SERVERS.redis8))],
    ["Valkey", () => startSingleSource(programOf(NEWER_SERVERS.valkey9))],
    ["Redis Cluster", startClusterSource],
  ])(
    "loses nothing despite a restarted import, a broken connection and a killed leader: %s",
    async (_, startSource: () => Promise<Source>) => {
      const redis = await startSource();
      const moved = await moveIn(redis, async (migration) => {
        await restart(migration);
        const { passCount } = migration.following;
        await redis.cutLink(migration.writers.work);
        await migration.following.inSync(passCount);
        await cluster.killLeader("orders");
      });
      expectEqual(moved.comparison);

      // Now migrate back. The old Redis still has its data, which becomes stale as the writers change the table.
      const writers = await startWriters(moved.table, moved.writers);
      await writers.work();
      const following = await follow([cluster.urlOf("orders"), redis.url, "--delete-extra"]);
      await restart({ following, writers });
      await redis.cutLink(writers.work);
      await cluster.killLeader("orders");
      await leaveTable({ following, writers }, moved.table, redis.place);
    },
  );
});

describe("a live migration leaves source and target equal", () => {
  test("after a SWAPDB in the source", async () => {
    const redis = await startSingleSource("redis-server");
    expectEqual((await moveIn(redis, redis.swapDatabases)).comparison);
  });

  test("after the source fails over to a replica that lacks the last writes, once that loss is accepted", async () => {
    const redis = await startSingleSource("redis-server");
    const moved = await moveIn(redis, async ({ following, writers }) => {
      await redis.failOver(writers.work);
      await following.acceptLoss();
    });
    expectEqual(moved.comparison);
  });

  test("after a source Redis Cluster is resharded", async () => {
    const redis = await startClusterSource();
    const keys = ["idle-stream", "counter:1", "events:0", ...Array.from({ length: 80 }, (_, i) => `old:${499 - i}`)];
    expectEqual((await moveIn(redis, () => redis.reshard(keys))).comparison);
  });

  test("after a failover in a source Redis Cluster", async () => {
    const redis = await startClusterSource();
    expectEqual((await moveIn(redis, redis.failOver)).comparison);
  });
});

test("a live migration from a hash table to a consistent Range table loses nothing", async () => {
  const [old, ranges] = [await prepare(cluster, "orders", [0, 3]), await prepare(cluster, "ranges", [0, 3])];
  const writers = await startWriters(old);
  const following = await follow([cluster.urlOf("orders"), cluster.urlOf("ranges")]);
  await restart({ following, writers });
  await cluster.killLeader("ranges");
  await leaveTable({ following, writers }, old, ranges);
});

describe("a migration back to Redis that reads the changes from the table's archive", () => {
  async function followArchive() {
    const [table, redis] = [await prepare(cluster, "orders", [0, 3]), await startSingleSource("redis-server")];
    const writers = await startWriters(table);
    const changes = ["--changes", cluster.archiveUrl, "--source-data-dir", cluster.dataDir];
    const following = await follow([cluster.urlOf("orders"), redis.url, ...changes]);
    await writers.work();
    return { following, leave: () => leaveTable({ following, writers }, table, redis.place) };
  }

  test("survives a killed leader", async () => {
    const { leave } = await followArchive();
    await cluster.killLeader("orders");
    await leave();
  });

  test("finishes although a leader hands over while finish runs", async () => {
    const { following, leave } = await followArchive();
    const handOver = async () => {
      await waitFor(() => following.output.includes("copying the last changes"), { timeoutMs: PATIENCE_MS });
      const reply = await cluster.askManagers(async (client) => {
        const request = { expectedEpoch: (await client.topology()).epoch, acceptsDataLoss: false };
        return await client.failOver({ table: "orders", slot: 0 }, request);
      });
      expect(reply.moved).toBeGreaterThan(0);
    };
    await Promise.all([leave(), handOver()]);
  });
});

describe("both the test's checker and pika compare detect a bug injected into the import", () => {
  test.each(Object.entries(MUTANTS))("%s", async (name, { foundBy }) => {
    const redis = await startSingleSource("redis-server");
    const { comparison } = await moveIn(redis, ({ writers }) => writers.work(), withMutant(name));
    expect(comparison.differences, comparison.output).toContainEqual(expect.stringMatching(foundBy));
    expect(comparison.compareCode, comparison.output).toBe(3);
  });
});
