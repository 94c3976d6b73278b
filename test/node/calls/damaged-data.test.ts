/** Tests a node whose only copy of some data is damaged. Commands that need that data get an error, and all others work. */

import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import {
  bodyRange,
  expiryRange,
  recordKeyOffset,
  recordRange,
  treeRange,
  wholeIndexRange,
} from "../../../node/engine/format/key-codec.ts";
import type { SlotSpace } from "../../../node/engine/slot-space.ts";
import type { StoreRange } from "../../../node/engine/store/store.ts";
import { importBetween, openEnd, startRedis, startTable } from "../../support/backup/import-bench.ts";
import { exportFile, importFile } from "../../support/backup/rdb-files.ts";
import { LiveNode, type LiveNodeOptions } from "../../support/nodes/live-node.ts";
import { numberedKeys } from "../../support/nodes/ordered-nodes.ts";
import { DAMAGE_TEXT, damageEntries } from "../../support/storage/damaged-store.ts";
import { TestDisk } from "../../support/storage/test-data-plane.ts";
import { makeFolder } from "../../support/temporary-folder.ts";
import { waitFor } from "../../support/wait-for.ts";

type Commands = readonly (readonly string[])[];

const KEYS = numberedKeys("key:", 2000);
const SET_KEYS: Commands = KEYS.map((key) => ["SET", key, "value"]);
const ORDERED = { table: { orderedKeys: true } };
const records = (generation: number) => recordRange({ generation, keyspace: 0 }, 0);
const nameOfRecord = (key: Buffer) => key.toString("latin1", recordKeyOffset(key));

/** Starts a node that has the data of `commands` on its disk, and nothing in its cache. */
async function startWith(commands: Commands, options: LiveNodeOptions = {}) {
  const all = { disk: new TestDisk(), cacheBytes: 8 * 1024 * 1024, toleratesDamage: true, ...options };
  const first = await LiveNode.start(all);
  first.plane.setActiveExpiry(false);
  await (await openEnd(first.port)).send(commands);
  await first.stop();
  const node = await LiveNode.start(all);
  onTestFinished(async () => {
    await node.stop();
    expect(node.complaints).toEqual([]);
  });
  const { engine } = node.plane;
  const spaceOf = (slot: number) => engine.slot(1, slot) as SlotSpace;
  const damage = (slot: number, rangeOf: (generation: number) => StoreRange, part = {}) =>
    damageEntries(all.disk.store, rangeOf(spaceOf(slot).generation), part);
  return { ...(await openEnd(node.port)), engine, spaceOf, damage };
}

/** Sends each command alone, in a transaction and in a script. Returns the cases that did not get the damage error. */
async function findUnrefused(node: Awaited<ReturnType<typeof startWith>>, commands: Commands): Promise<string[]> {
  const unrefused: string[] = [];
  for (const command of commands) {
    const ways = [
      [command],
      [["MULTI"], command, ["EXEC"]],
      [["EVAL", "return redis.call(unpack(ARGV))", "0", ...command]],
    ];
    for (const way of ways) {
      const reply = JSON.stringify((await node.send(way)).at(-1));
      if (!reply.includes(DAMAGE_TEXT)) unrefused.push(`${way.join(" ")}: ${reply.slice(0, 100)}`);
    }
  }
  return unrefused;
}

test("KEYS, SCAN and PKSCANRANGE return an error when they reach damaged records", async () => {
  const node = await startWith(SET_KEYS);
  await node.damage(2, records, { from: 300, count: 5 });
  const walks = [
    ["KEYS", "*"],
    ["SCAN", "0", "COUNT", "5000"],
  ];
  expect(await findUnrefused(node, walks)).toEqual([]);
  expect(await node.ask("PKSCANRANGE", "string_with_value", "", "")).toEqual({ error: `ERR ${DAMAGE_TEXT}` });
  const page = await node.ask("SCAN", String(2 * 2 ** 32), "COUNT", "300");
  expect(page).toEqual([expect.any(String), expect.objectContaining({ length: 300 })]);
});

test("RANDOMKEY, BLPOP and a watched transaction return an error for a damaged key", async () => {
  const node = await startWith([["RPUSH", "only", "a"]], { slots: 1 });
  await node.damage(0, records);
  expect(await findUnrefused(node, [["RANDOMKEY"]])).toEqual([]);
  expect(await node.ask("BLPOP", "only", "0")).toEqual({ error: `ERR ${DAMAGE_TEXT}` });
  const replies = await node.send([["WATCH", "only"], ["MULTI"], ["LPOP", "only"], ["EXEC"]]);
  expect(replies).toEqual(["OK", "OK", "QUEUED", { error: expect.stringContaining(DAMAGE_TEXT) }]);
});

test("commands on a large collection with a damaged page return an error", async () => {
  const node = await startWith([["SADD", "large", ...numberedKeys("member:", 30_000)]], { slots: 1 });
  await node.damage(0, (generation) => treeRange(generation, 1), { from: 60 });
  const commands = [
    ["SMEMBERS", "large"],
    ["SSCAN", "large", "0", "COUNT", "100000"],
    ["DUMP", "large"],
    ["COPY", "large", "other"],
    ["SUNIONSTORE", "other", "large"],
    ["SORT", "large", "ALPHA"],
  ];
  expect(await findUnrefused(node, commands)).toEqual([]);
  expect(await node.ask("SREM", "large", ...numberedKeys("member:", 30_000))).toEqual({ error: `ERR ${DAMAGE_TEXT}` });
  expect(await node.ask("SCARD", "large")).toBe(30_000);
});

const ELEMENTS = numberedKeys("an element of a long record:", 200);

test.each([
  ["SET", [ELEMENTS.join()], ["GET long", "APPEND long x"]],
  ["HSET", ELEMENTS, ["HGETALL long", "HSET long f v"]],
  ["SADD", ELEMENTS, ["SSCAN long 0", "SPOP long"]],
  ["ZADD", ELEMENTS.flatMap((member) => ["1", member]), ["ZRANGE long 0 1", "ZADD long 1 m"]],
  ["RPUSH", ELEMENTS, ["LINDEX long 0", "LPUSH long x"]],
])(
  "commands on a long value that is damaged return an error, but SCAN still lists its key: written by %s",
  async (name, words, lines) => {
    const node = await startWith(
      [
        [name, "long", ...words],
        ["SET", "short", "v"],
      ],
      { slots: 1 },
    );
    await node.damage(0, (generation) => bodyRange(records(generation)));
    const commands = [...lines, "DUMP long", "RENAME long other"].map((line) => line.split(" "));
    expect(await findUnrefused(node, commands)).toEqual([]);
    expect(await node.ask("SCAN", "0")).toEqual(["0", expect.arrayContaining(["long", "short"])]);
    expect(await node.ask("GET", "short")).toBe("v");
  },
);

test("active expiry and an export continue past long values that are damaged", async () => {
  const node = await startWith(
    KEYS.slice(0, 100).map((key) => ["SET", key, ELEMENTS.join(), "EX", "3600"]),
    { slots: 1 },
  );
  await node.damage(0, (generation) => bodyRange(records(generation)), { from: 40, count: 3 });
  const { text } = await exportFile(node.url, join(makeFolder(), "dump.rdb"));
  expect(text).toMatch(/wrote 97 keys .*; 3 could not be written/);
  node.spaceOf(0).advanceTime(Date.now() + 7_200_000);
  await waitFor(() => node.spaceOf(0).keyCount <= 3, { what: "all intact records to expire" });
});

test("a damaged ordered index fails only the scans that include its slot", async () => {
  const node = await startWith([...SET_KEYS, ["SET", "{a}1", "v"], ["SET", "{b}1", "v"]], ORDERED);
  const slotOf = async (key: string) => Math.floor(Number(await node.ask("CLUSTER", "KEYSLOT", key)) / 4096);
  await node.damage(await slotOf("{a}"), wholeIndexRange, { count: 1000 });
  const scans = [
    ["KEYS", "key:*"],
    ["SCAN", "0", "MATCH", "key:*"],
    ["PKRSCANRANGE", "string_with_value", "", ""],
  ];
  expect(await findUnrefused(node, scans)).toEqual([]);
  const other = await openEnd(node.port);
  expect(await Promise.all([node.ask("KEYS", "{a}*"), other.ask("KEYS", "{b}*")])).toEqual([
    { error: `ERR ${DAMAGE_TEXT}` },
    ["{b}1"],
  ]);
});

test("a damaged slot does not keep the others from building their indexes", async () => {
  const node = await startWith(SET_KEYS);
  await node.damage(1, records, { from: 100 });
  const spaces = [0, 1, 2, 3].map(node.spaceOf);
  for (const space of spaces) node.engine.indexes.set(space, true);
  await waitFor(() => spaces.filter(({ hasKeyIndex }) => hasKeyIndex).length === 3);
  expect(spaces[1]?.hasKeyIndex).toBe(false);
});

test("active expiry and eviction sampling continue past damaged records", async () => {
  // Each key has its own expiry. With EX, the speed of the machine would decide which keys expire first.
  const firstExpiryMs = Date.now() + 3_600_000;
  const node = await startWith(
    KEYS.map((key, at) => ["SET", key, "value", "PXAT", String(firstExpiryMs + at)]),
    { slots: 2 },
  );
  const lost = (await node.damage(0, records, { from: 100, count: 100 })).map(nameOfRecord);
  await node.damage(1, (generation) => expiryRange(generation, 1));
  const space = node.spaceOf(0);
  const sampleAmong = async (among: "all" | "soonest") => {
    const found = new Set<string>();
    for (let i = 0; i < 40; i++) {
      const request = { count: 50, among, nowMs: 0, random: i / 40 };
      for (const { key } of await node.engine.sampler.sample(space, request)) found.add(key);
    }
    return found;
  };
  expect((await sampleAmong("all")).size).toBeGreaterThan(500);
  const soonest = await sampleAmong("soonest");
  expect(soonest.size).toBeGreaterThan(30);
  expect(KEYS.findIndex((key) => lost.includes(key))).toBeLessThan(KEYS.findLastIndex((key) => soonest.has(key)));
  for (const slot of [0, 1]) node.spaceOf(slot).advanceTime(Date.now() + 7_200_000);
  await waitFor(() => space.keyCount === 100, { what: "all intact records to expire" });
});

test("a damaged slot does not stop the removal of deleted data in other slots", async () => {
  const node = await startWith(SET_KEYS);
  const intactCount = KEYS.length - node.spaceOf(0).keyCount - node.spaceOf(3).keyCount;
  for (const slot of [0, 3]) await node.damage(slot, records, { from: 100 });
  await node.send([["FLUSHALL"], ["SAVE"]]);
  await waitFor(() => node.engine.garbage.deletedCount >= intactCount);
});

test("an export and an import copy every readable key, and report the damaged keys", async () => {
  const node = await startWith([...SET_KEYS, ["SADD", "large", ...numberedKeys("member:", 30_000)]]);
  const large = [0, 1, 2, 3].find((slot) => node.spaceOf(slot).nextTreeId > 1) as number;
  await node.damage(large, (generation) => treeRange(generation, 1), { from: 60 });
  const lost = [
    ...(await node.damage(3, records, { from: node.spaceOf(3).keyCount - 3, count: 3 })),
    ...(await node.damage(1, records, { from: 300, count: 20 })),
    ...(await node.damage(1, records, { from: 280, count: 10 })),
    ...(await node.damage(2, records, { count: 7 })),
  ].map(nameOfRecord);
  const path = join(makeFolder(), "dump.rdb");
  const [restored, imported] = await Promise.all([startTable(), startRedis()]);
  const runs = [await exportFile(node.url, path), await importBetween(node.url, imported.url)];
  await importFile(path, restored.url);
  for (const { result, text } of runs) {
    expect([result, text.match(/the keys from SCAN cursor \d+ to \d+, .*damaged/g)?.length]).toEqual([false, 4]);
    expect(text).toMatch(/"large": .*damaged/);
  }
  expect(runs[0]?.text).toMatch(/wrote 1,960 keys .*; 41 could not be written/);
  expect(runs[1]?.text).toContain("the source has 2,001 keys; the target has 1,960 of them");
  for (const table of [restored, imported]) {
    expect(((await table.ask("KEYS", "key:*")) as string[]).toSorted()).toEqual(
      KEYS.filter((key) => !lost.includes(key)),
    );
  }
});
