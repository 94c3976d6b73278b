/**
 * Tests that the previous release and the current one work together in one cluster, as they must during a rolling upgrade. Each
 * version runs as a manager and as a node, and the nodes forward and replicate in both directions.
 */

import type { Redis } from "ioredis";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { ListWriter } from "../support/clients/list-writers.ts";
import {
  expectServed,
  fillSlots,
  keysLedBy,
  LOADED_TABLE,
  SLOT_KEYS,
  underLoad,
} from "../support/processes/cluster-load.ts";
import { ProcessCluster } from "../support/processes/process-cluster.ts";
import { PIKA, run } from "../support/processes/program.ts";
import { awaitHighestLevel, HASTY_LEVEL } from "./level-rise.ts";
import { comparable } from "./opened-release.ts";
import { hasCommit, ProgramCopy } from "./program-copy.ts";
import { readAlone } from "./release-set.ts";
import { levelOf, NEWEST_RELEASE } from "./releases.ts";
import { EDITED_DOCUMENT, writeLevelledEdits } from "./sample-level-four.ts";
import { writeFirstPart, writeSecondPart } from "./sample-parts.ts";

const KEYS = Array.from({ length: 200 }, (_, i) => `key ${i}`);
const LARGE = "x".repeat(3_000_000);
const NODES = ["old", "new"] as const;
export const NAMES = ["a", "b", "c"];
const CACHE_TABLE = { slots: 4, replicas: 2, replication: "Asynchronous" } as const;
const HELD_LEVEL = levelOf(NEWEST_RELEASE);

/** Checks that each node forwards to the other: reads, writes, transactions, WATCH, blocking pops and large values. */
async function checkForwarding(cluster: ProcessCluster, round: string): Promise<void> {
  const [one, other] = NODES.map((name) => cluster.client(name)) as [Redis, Redis];
  // Pick two keys in slots that each node leads.
  const keys = (await Promise.all(NODES.map((name) => keysLedBy(cluster, name)))).flatMap((led) => led.slice(0, 2));
  expect(keys.length).toBeGreaterThanOrEqual(round === "all new" ? 2 : 4);
  try {
    for (const [writer, reader] of [
      [one, other],
      [other, one],
    ] as const) {
      await Promise.all(KEYS.map((key) => writer.set(key, `${key}, ${round}`)));
      expect(await reader.mget(KEYS)).toEqual(KEYS.map((key) => `${key}, ${round}`));
      for (const key of keys) await checkKey(writer, reader, `{${key}} ${round}`);
    }
    // Each version must both lead and follow. Skip that in the last round, where the restarted node may not lead any slot yet.
    for (const redis of round === "all new" ? [] : [one, other]) {
      expect(await redis.info("replication")).toMatch(/^led_replicas:[1-9]/m);
      expect(await redis.info("replication")).toMatch(/^following:[1-9]/m);
    }
    expect(await one.wait(1, 60_000)).toBe(1);
  } finally {
    for (const redis of [one, other]) redis.disconnect();
  }
}

async function checkKey(writer: Redis, reader: Redis, key: string): Promise<void> {
  const waiting = reader.blpop(`${key} list`, 60);
  await writer.watch(`${key} watched`);
  expect(await writer.multi().set(`${key} watched`, "1").rpush(`${key} list`, "first", "second").exec()).toEqual([
    [null, "OK"],
    [null, 2],
  ]);
  expect(await waiting).toEqual([`${key} list`, "first"]);
  await writer.watch(`${key} watched`);
  await reader.incr(`${key} watched`);
  expect(await writer.multi().set(`${key} watched`, "lost").exec()).toBeNull();
  await writer.set(`${key} large`, LARGE);
  expect((await reader.get(`${key} large`)) === LARGE).toBe(true);
  expect(await reader.unlink(`${key} large`, `${key} list`)).toBe(2);
}

function startHastyManager(cluster: ProcessCluster): Promise<void> {
  return cluster.startManager({ environment: HASTY_LEVEL });
}

/** Takes the steps under load. Clients must get no error. */
async function load(cluster: ProcessCluster, steps: readonly (() => Promise<unknown>)[]): Promise<void> {
  expect(await underLoad(cluster, steps, { pauseMs: 40, tables: ["default", "consistent", "cache"] })).toEqual([]);
}

/** The steps that restart the manager and then each node with this program. */
export function restartsWith(cluster: ProcessCluster, program: string): (() => Promise<unknown>)[] {
  const restartManager = async () => {
    await cluster.end("SIGTERM", ["manager"]);
    await (program === PIKA ? startHastyManager(cluster) : cluster.startManager({ program }));
    await cluster.whenReady();
  };
  const restartNode = (name: string) => async () => {
    await cluster.end("SIGTERM", [name]);
    await cluster.startNode({ name, program });
    await cluster.whenReady();
  };
  return [restartManager, ...NAMES.map(restartNode)];
}

/**
 * Checks the JSON documents that the previous call edited, and then repeats the edits in every slot. Restarts between the calls
 * move the leaders, so this also reads values that a follower of either version produced by replaying the log.
 */
async function checkLevelledEdits(cluster: ProcessCluster, { isFirst = false } = {}): Promise<void> {
  const keys = SLOT_KEYS.map((key) => `{${key}} edited`);
  await cluster.at("a", async (redis) => {
    const check = async () =>
      expect(await redis.call("JSON.MGET", [...keys, "."])).toEqual(keys.map(() => EDITED_DOCUMENT));
    if (!isFirst) await check();
    await Promise.all(keys.map((key) => writeLevelledEdits(redis, key)));
    await check();
  });
}

/**
 * Upgrades under load while the feature level is pinned, and then rolls back under load. The old release must read everything
 * that the current version wrote. At the end, the cluster runs the current version, and its level is still pinned.
 */
async function checkRollback(cluster: ProcessCluster, released: string): Promise<void> {
  const readSamples = async () => {
    const contents = await cluster.at("a", (redis) => readAlone(redis, HELD_LEVEL));
    // Leave out the lists of the background load, because they keep growing.
    return comparable(contents).map((table) => ({
      ...table,
      keys: table.keys.filter(({ key }) => !/^w\d+:/.test(key)),
    }));
  };
  await cluster.putCluster({ featureLevel: HELD_LEVEL });
  await cluster.putTable("consistent", { slots: 4, replicas: 3, consistency: "Consistent" });
  await cluster.putTable("cache", CACHE_TABLE);
  await cluster.whenReady();
  await cluster.at("a", (redis) => writeFirstPart(redis));
  const withEdits = (restart: () => Promise<unknown>) => () => restart().then(() => checkLevelledEdits(cluster));
  await checkLevelledEdits(cluster, { isFirst: true });
  await load(cluster, restartsWith(cluster, PIKA).map(withEdits));
  await cluster.at("a", (redis) => writeSecondPart(redis, false));
  const written = await readSamples();
  expect((await cluster.whenReady()).featureLevel).toBe(HELD_LEVEL);
  await load(cluster, restartsWith(cluster, released).toReversed().map(withEdits));
  expect(await readSamples()).toEqual(written);
  await cluster.end("SIGTERM");
  await startHastyManager(cluster);
  await cluster.bringBack(...NAMES);
}

/** Kills the node that leads the most slots, while a client of each node writes. No acknowledged write may be lost. */
async function checkFailover(cluster: ProcessCluster): Promise<void> {
  const [node = "", other = ""] = await cluster.byLeads();
  const start = (name: string) => new ListWriter({ name, port: cluster.portOf(name), tags: SLOT_KEYS });
  const writers = [start(node), start(other)] as const;
  for (const writer of writers) {
    onTestFinished(() => writer.close());
    writer.start();
  }
  await Promise.all(writers.map((writer) => writer.advanced(200)));
  await cluster.end("SIGKILL", [node]);
  await writers[0].stop();
  await writers[1].advanced(200);
  await writers[1].stop();
  await expectServed(cluster, other, "upgraded");
  for (const writer of writers) expect(await writer.faults(cluster.portOf(other))).toEqual([]);
}

/**
 * Upgrades a cluster of the release under load, and lets its feature level rise. Its tables must keep their modes.
 * Finally the cluster must survive a killed node.
 */
async function checkUpgrade(released: string): Promise<void> {
  const cluster = new ProcessCluster();
  onTestFinished(() => cluster.remove());
  await cluster.startManager({ program: released });
  for (const name of NAMES) await cluster.startNode({ name, program: released });
  await cluster.create(LOADED_TABLE);
  await checkRollback(cluster, released);
  await load(cluster, [() => cluster.putCluster().then(() => awaitHighestLevel(cluster))]);
  const modes = (await cluster.ask((client) => client.tables())).map(({ name, mode }) => [name, mode]);
  expect(Object.fromEntries(modes)).toEqual({
    default: "Synchronous",
    cache: "Asynchronous",
    consistent: "Consistent",
  });
  await checkLevelledEdits(cluster);
  await fillSlots(cluster, "upgraded");
  await checkFailover(cluster);
}

const WHAT = "managers and nodes of a release beside today's";

export function describeMixedVersions(): void {
  describe.runIf(hasCommit(NEWEST_RELEASE, WHAT))(`${NEWEST_RELEASE} and today's program in one cluster`, () => {
    const cluster = new ProcessCluster();
    let copy: ProgramCopy;
    beforeAll(async () => {
      copy = new ProgramCopy(NEWEST_RELEASE);
      await copy.bundle();
    });
    afterAll(async () => {
      await cluster.remove();
      copy?.remove();
    });

    test("nodes forward and replicate under the old manager", async () => {
      await cluster.startManager({ program: copy.program });
      await cluster.startNode({ name: "old", program: copy.program });
      await cluster.startNode({ name: "new" });
      await cluster.create({ ...LOADED_TABLE, replicas: 1 });
      const redis = cluster.client("old");
      await Promise.all(SLOT_KEYS.map((key) => redis.rpush(`{${key}} copied`, ...KEYS)));
      redis.disconnect();
      // Adding a replica now sends a snapshot of each slot, both from the old node to the new one and the other way round.
      await cluster.putTable("default", LOADED_TABLE);
      await cluster.whenReady(NODES.length);
      await checkForwarding(cluster, "old manager");
    });

    test("they go on under today's manager", async () => {
      await cluster.end("SIGTERM", ["manager"]);
      await cluster.startManager();
      await cluster.whenReady(NODES.length);
      await checkForwarding(cluster, "new manager");
      const readStatus = async () => {
        const { stdout, ...rest } = await run(copy.program, ["status", ...cluster.managerFlags, "-o", "json"]);
        return { ...rest, ...JSON.parse(stdout) };
      };
      await expect.poll(readStatus).toMatchObject({ code: 0, stderr: "", status: { isReady: true } });
    });

    test("and the old node's data go on under today's program", async () => {
      await cluster.end("SIGTERM", ["old"]);
      await cluster.startNode({ name: "old" });
      await cluster.whenReady(NODES.length);
      const redis = cluster.client("old");
      for (const key of SLOT_KEYS) expect(await redis.lrange(`{${key}} copied`, 0, -1)).toEqual(KEYS);
      redis.disconnect();
      await checkForwarding(cluster, "all new");
      await cluster.end("SIGKILL");
    });

    test(
      "a released cluster is upgraded process by process under load, can go back while its level is held, and fails over",
      { timeout: 240_000 },
      () => checkUpgrade(copy.program),
    );
  });
}
