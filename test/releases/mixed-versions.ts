/**
 * Tests that a released version and the current one work together in one cluster, as they must during a rolling upgrade. Each
 * version runs as a manager and as a node, and the nodes forward and replicate in both directions.
 */

import type { Redis } from "ioredis";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { sha256 } from "../../node/base/auth/mac.ts";
import type { TableSpec } from "../../node/meta/api/manager-api.ts";
import { MAX_FEATURE_LEVEL } from "../../node/meta/protocol-version.ts";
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
import { comparable } from "./opened-release.ts";
import { hasCommit, ProgramCopy } from "./program-copy.ts";
import { readAlone } from "./release-set.ts";
import { levelOf, RELEASES } from "./releases.ts";
import { EDITED_AT_LEVEL, writeLevelledEdits } from "./sample-level-four.ts";
import { writeFirstPart, writeSecondPart } from "./sample-parts.ts";

const KEYS = Array.from({ length: 200 }, (_, i) => `key ${i}`);
const LARGE = "x".repeat(3_000_000);
const NODES = ["old", "new"] as const;
export const NAMES = ["a", "b", "c"];
/** The releases for which a rollback is tested. The first release is excluded, because feature level 1 cannot be pinned. */
const ROLLED_BACK = RELEASES.slice(1);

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

/** Checks that the new node refuses commands that the old node could neither run nor replay. */
async function checkNewCommandsWait(cluster: ProcessCluster): Promise<void> {
  const redis = cluster.client("new");
  for (const line of ["EVAL return 0", "XADD s * f v", "PUBLISH channel text", "SELECT 1", "CLIENT TRACKING ON"]) {
    const [name = "", ...parts] = line.split(" ");
    await expect(redis.call(name, ...parts), line).rejects.toThrow("wait until all nodes run 0.2.0");
  }
}

const LEVEL_THREE_FIELDS = {
  users: [{ name: "reader", rules: "+get ~*", passwordHashes: [sha256("pw")] }],
  quota: { maxBytes: 2 ** 40 },
  redisVersion: "7.4",
  clientRouting: "Standalone",
  orderedKeys: true,
} satisfies Partial<TableSpec>;

function putFields(cluster: ProcessCluster, fields: Partial<TableSpec>): Promise<unknown> {
  return cluster.putTable("default", { ...LOADED_TABLE, ...fields });
}

/**
 * Checks that the table fields of feature level 3 are refused. An old manager would erase them, and an old node would ignore them
 * or reject the topology.
 */
async function checkNewFieldsWait(cluster: ProcessCluster): Promise<void> {
  for (const [field, value] of Object.entries(LEVEL_THREE_FIELDS))
    await expect(putFields(cluster, { [field]: value })).rejects.toThrow(`${field} needs feature level 3`);
  await checkRangesWait(cluster);
}

/** Checks that a Range table is refused. An old manager would drop `splitKeys`, and treat the two ranges as two hash slots. */
async function checkRangesWait(cluster: ProcessCluster): Promise<void> {
  const refusal = "distribution needs feature level 3";
  await expect(cluster.putTable("ranges", { slots: 2, splitKeys: ["g"] })).rejects.toThrow(refusal);
  await expect(cluster.ask((client) => client.table("ranges"))).rejects.toMatchObject({ code: "NotFound" });
}

/**
 * In a cluster with a node older than 0.6.0, checks that both nodes refuse PKPATTERNMATCHDEL, and that the current node
 * accepts a combined password (`pika~<login>~<password>`).
 */
async function checkLevelSixCommands(cluster: ProcessCluster): Promise<void> {
  const [old, today] = NODES.map((name) => cluster.client(name)) as [Redis, Redis];
  await expect(old.call("PKPATTERNMATCHDEL", "*")).rejects.toThrow(/unknown command|not supported/);
  await expect(today.call("PKPATTERNMATCHDEL", "*")).rejects.toThrow("wait until all nodes run 0.6.0");
  await expect(old.auth("pika~default~any")).rejects.toThrow("without any password configured");
  await expect(today.auth("pika~mistyped~any")).rejects.toThrow("WRONGPASS");
  await expect(today.dbsize()).rejects.toThrow("NOAUTH");
  await today.auth("pika~default~any");
  expect(await today.exists(KEYS)).toBe(KEYS.length);
}

/**
 * Checks that users that need feature level 6 are refused. A node older than 0.6.0 would ignore `readFrom`, and could not parse
 * an ACL rule that names PKPATTERNMATCHDEL.
 */
async function checkLevelSixUsersWait(cluster: ProcessCluster): Promise<void> {
  for (const fields of [{ rules: "+get ~*", readFrom: "Local" }, { rules: "+pkpatternmatchdel ~*" }] as const) {
    const users = [{ name: "web", passwordHashes: [sha256("pw")], ...fields }];
    await expect(putFields(cluster, { users })).rejects.toThrow("feature level 6");
  }
}

/** Environment variables that make a manager raise the feature level after the cluster has been healthy for only two seconds. */
export const HASTY_LEVEL = {
  NODE_OPTIONS: `--import=${new URL("../support/processes/hasty-level.ts", import.meta.url)}`,
};

function startHastyManager(cluster: ProcessCluster): Promise<void> {
  return cluster.startManager({ environment: HASTY_LEVEL });
}

/** Takes the steps under load. Clients must get no error, except at feature level 1, where a restart makes slots unavailable. */
async function load(cluster: ProcessCluster, level: number, steps: readonly (() => Promise<unknown>)[]): Promise<void> {
  const errors = await underLoad(cluster, steps, { pauseMs: 40, tables: tablesAt(level) });
  if (level > 1) expect(errors).toEqual([]);
}

/** Returns the tables that the load writes to in a cluster of this feature level. */
function tablesAt(level: number): string[] {
  return level >= 3 ? ["default", "consistent"] : ["default"];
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
async function checkLevelledEdits(cluster: ProcessCluster, level: number, { isFirst = false } = {}): Promise<void> {
  const keys = SLOT_KEYS.map((key) => `{${key}} edited`);
  await cluster.at("a", async (redis) => {
    const check = async () =>
      expect(await redis.call("JSON.MGET", [...keys, "."])).toEqual(
        keys.map(() => EDITED_AT_LEVEL[Math.min(level, 5)]),
      );
    if (!isFirst) await check();
    await Promise.all(keys.map((key) => writeLevelledEdits(redis, key)));
    await check();
  });
}

/**
 * Upgrades under load while the feature level is pinned, and then rolls back under load. The old release must read everything
 * that the current version wrote. At the end, the cluster runs the current version and its level is no longer pinned.
 */
async function checkRollback(cluster: ProcessCluster, released: string, level: number): Promise<void> {
  const readSamples = async () => {
    const contents = await cluster.at("a", (redis) => readAlone(redis, level));
    // Leave out the lists of the background load, because they keep growing.
    return comparable(contents).map((table) => ({
      ...table,
      keys: table.keys.filter(({ key }) => !/^w\d+:/.test(key)),
    }));
  };
  await cluster.putCluster({ featureLevel: level });
  if (level >= 3) await cluster.putTable("consistent", { slots: 4, replicas: 3, consistency: "Consistent" });
  await cluster.whenReady();
  await cluster.at("a", (redis) => writeFirstPart(redis, level));
  const withEdits = (restart: () => Promise<unknown>) =>
    level < 4 ? restart : () => restart().then(() => checkLevelledEdits(cluster, level));
  if (level >= 4) await checkLevelledEdits(cluster, level, { isFirst: true });
  await load(cluster, level, restartsWith(cluster, PIKA).map(withEdits));
  if (level < 3) await checkNewFieldsWait(cluster);
  await cluster.at("a", (redis) => writeSecondPart(redis, level, false));
  const written = await readSamples();
  await cluster.whenReady();
  await load(cluster, level, restartsWith(cluster, released).toReversed().map(withEdits));
  expect(await readSamples()).toEqual(written);
  await cluster.putCluster();
  await cluster.end("SIGTERM");
  await startHastyManager(cluster);
  await cluster.bringBack(...NAMES);
}

/**
 * Upgrades a cluster of the release under load, waits until its feature level rises, and checks that it survives a killed node.
 */
async function checkUpgrade(released: string, release: string): Promise<void> {
  const releasedLevel = levelOf(release);
  const cluster = new ProcessCluster();
  onTestFinished(() => cluster.remove());
  await cluster.startManager({ program: released });
  for (const name of NAMES) await cluster.startNode({ name, program: released });
  await cluster.create(LOADED_TABLE);
  const level = async () => (await cluster.ask((client) => client.status())).featureLevel;
  const upgrades = restartsWith(cluster, PIKA).map((restart) => async () => {
    expect(await level()).toBe(releasedLevel);
    await restart();
  });
  const rise = () => expect.poll(level, { timeout: 60_000 }).toBe(MAX_FEATURE_LEVEL);
  // A cluster at feature level 1 is only upgraded. Its slots are unavailable while their node restarts, so commands may fail.
  if (!ROLLED_BACK.includes(release)) await load(cluster, releasedLevel, [...upgrades, rise]);
  else await checkRollback(cluster, released, releasedLevel).then(() => load(cluster, releasedLevel, [rise]));
  await cluster.whenReady();
  // Wait until all nodes have confirmed the first lease rules before killing one. A node that dies earlier could restart without
  // those rules, so it could not be replaced as a leader.
  const leases = async () => (await cluster.ask((client) => client.topology())).leases;
  await expect.poll(leases, { timeout: 60_000 }).toSatisfy((rules) => rules && rules.formerGranters === undefined);
  await putFields(cluster, LEVEL_THREE_FIELDS);
  await checkLevelledEdits(cluster, MAX_FEATURE_LEVEL, { isFirst: true });
  await fillSlots(cluster, "upgraded");
  const [node = "", other = ""] = await cluster.byLeads();
  await cluster.end("SIGKILL", [node]);
  await expectServed(cluster, other, "upgraded");
  expect(await cluster.at(other, (redis) => redis.call("AUTH", "default_reader", "pw"))).toBe("OK");
}

const WHAT = "managers and nodes of a release beside today's";

export function describeMixedVersions(release: string): void {
  describe.runIf(hasCommit(release, WHAT))(`${release} and today's program in one cluster`, () => {
    const cluster = new ProcessCluster();
    let copy: ProgramCopy;
    beforeAll(async () => {
      copy = new ProgramCopy(release);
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
      if (levelOf(release) === 5) await checkLevelSixCommands(cluster);
      if (levelOf(release) < 3) await checkRangesWait(cluster);
    });

    test("they go on under today's manager", async () => {
      await cluster.end("SIGTERM", ["manager"]);
      await cluster.startManager();
      await cluster.whenReady(NODES.length);
      await checkForwarding(cluster, "new manager");
      if (levelOf(release) === 5) await checkLevelSixCommands(cluster).then(() => checkLevelSixUsersWait(cluster));
      if (levelOf(release) === 1) await checkNewCommandsWait(cluster);
      if (levelOf(release) < 3) await checkNewFieldsWait(cluster);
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
      () => checkUpgrade(copy.program, release),
    );
  });
}
