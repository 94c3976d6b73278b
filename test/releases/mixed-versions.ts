/**
 * While a cluster is upgraded one process at a time, programs of two versions work together: a released commit's and
 * today's, as managers and as nodes, in both directions.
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
/** Level 1 cannot be held. */
const ROLLED_BACK = RELEASES.slice(1);

/** Each node asks for what the other one leads: reads, writes, transactions, watches, waiting for data, large values. */
async function checkForwarding(cluster: ProcessCluster, round: string): Promise<void> {
  const [one, other] = NODES.map((name) => cluster.client(name)) as [Redis, Redis];
  // Two slots of each leader.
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
    // Both versions lead, and both follow. A node that has just restarted may not have its leaders back yet.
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

/** What the old node could neither run nor replay is refused by the new one. */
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

/** A released manager would erase them, and a released node would ignore them or refuse the topology. */
async function checkNewFieldsWait(cluster: ProcessCluster): Promise<void> {
  for (const [field, value] of Object.entries(LEVEL_THREE_FIELDS))
    await expect(putFields(cluster, { [field]: value })).rejects.toThrow(`${field} needs feature level 3`);
  await checkRangesWait(cluster);
}

/** Two ranges would pass for two hashed slots at a manager that drops `splitKeys`. */
async function checkRangesWait(cluster: ProcessCluster): Promise<void> {
  const refusal = "distribution needs feature level 3";
  await expect(cluster.putTable("ranges", { slots: 2, splitKeys: ["g"] })).rejects.toThrow(refusal);
  await expect(cluster.ask((client) => client.table("ranges"))).rejects.toMatchObject({ code: "NotFound" });
}

/** Beside a node before 0.6.0, a combined password works at today's node, and both nodes refuse a deletion by pattern. */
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

/** A node before 0.6.0 would ignore `readFrom`, and could not parse a rule that names the new command. */
async function checkLevelSixUsersWait(cluster: ProcessCluster): Promise<void> {
  for (const fields of [{ rules: "+get ~*", readFrom: "Local" }, { rules: "+pkpatternmatchdel ~*" }] as const) {
    const users = [{ name: "web", passwordHashes: [sha256("pw")], ...fields }];
    await expect(putFields(cluster, { users })).rejects.toThrow("feature level 6");
  }
}

/** In this environment, a manager raises the level after two healthy seconds. */
export const HASTY_LEVEL = {
  NODE_OPTIONS: `--import=${new URL("../support/processes/hasty-level.ts", import.meta.url)}`,
};

function startHastyManager(cluster: ProcessCluster): Promise<void> {
  return cluster.startManager({ environment: HASTY_LEVEL });
}

function load(cluster: ProcessCluster, tables: readonly string[], steps: readonly (() => Promise<unknown>)[]) {
  return underLoad(cluster, steps, { pauseMs: 40, tables });
}

/** The tables that are written in a cluster of this level. */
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
 * Checks the JSON edits of the last call, and repeats them in every slot. Restarts between the calls move the leaders, so a
 * follower's replay is read too, whichever release it runs.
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
 * Upgrades under load while the level is held, and rolls back under load. The released program must read all that today's has
 * written. In the end the cluster runs today's program, and its level may rise.
 */
async function checkRollback(cluster: ProcessCluster, released: string, level: number): Promise<void> {
  const tables = tablesAt(level);
  const readSamples = async () => {
    const contents = await cluster.at("a", (redis) => readAlone(redis, level));
    // The load's own lists go on growing.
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
  await load(cluster, tables, restartsWith(cluster, PIKA).map(withEdits));
  if (level < 3) await checkNewFieldsWait(cluster);
  await cluster.at("a", (redis) => writeSecondPart(redis, level, false));
  const written = await readSamples();
  await cluster.whenReady();
  await load(cluster, tables, restartsWith(cluster, released).toReversed().map(withEdits));
  expect(await readSamples()).toEqual(written);
  await cluster.putCluster();
  await cluster.end("SIGTERM");
  await startHastyManager(cluster);
  await cluster.bringBack(...NAMES);
}

/** A cluster of the release is upgraded under load, rises to today's level, and then outlives a node. */
async function checkUpgrade(released: string, release: string): Promise<void> {
  const releasedLevel = levelOf(release);
  const cluster = new ProcessCluster();
  onTestFinished(() => cluster.remove());
  await cluster.startManager({ program: released });
  for (const name of NAMES) await cluster.startNode({ name, program: released });
  await cluster.create(LOADED_TABLE);
  const tables = tablesAt(releasedLevel);
  const level = async () => (await cluster.ask((client) => client.status())).featureLevel;
  const upgrades = restartsWith(cluster, PIKA).map((restart) => async () => {
    expect(await level()).toBe(releasedLevel);
    await restart();
  });
  const rise = () => expect.poll(level, { timeout: 60_000 }).toBe(MAX_FEATURE_LEVEL);
  // At level 1 a node's slots wait for its restart, and commands may fail meanwhile.
  if (!ROLLED_BACK.includes(release)) await load(cluster, tables, [...upgrades, rise]);
  else await checkRollback(cluster, released, releasedLevel).then(() => load(cluster, tables, [rise]));
  await cluster.whenReady();
  // A node that dies before it has confirmed the first lease rules could restart without them, so it cannot be replaced.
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
      // Each slot gets its follower by a snapshot now, one way and the other.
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
