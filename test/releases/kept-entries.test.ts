/** Checks that the samples of 0.8.0 have kept expiry entries in synchronous tables, and that those entries still expire their keys. */

import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";
import { expect, onTestFinished, test } from "vitest";
import { unpackPart } from "../../backup/archive/objects.ts";
import { EXPIRY_KEY_OFFSET, expiryKeyTime, KIND_EXPIRY } from "../../node/engine/format/key-codec.ts";
import { LateClock } from "../support/clocks/late-clock.ts";
import { createWholeNode } from "../support/nodes/whole-node.ts";
import { createDiskStore } from "../support/storage/disk-stores.ts";
import { OpenedRelease } from "./opened-release.ts";
import { NODES, VISITED_TABLE } from "./release-set.ts";
import { countKeysAt, KEPT_ENTRY_MS, VISIT_END_MS, VISITS } from "./sample-level-eight.ts";
import type { KeyContents } from "./table-contents.ts";

const GENERATION_BYTES = 8;
const DAY_MS = 86_400_000;
const PATIENCE = { timeout: 30_000 };

function open(set: string): OpenedRelease {
  const opened = new OpenedRelease("c1f3b936", set);
  onTestFinished(() => opened.remove());
  return opened;
}

/** The times of the visits' entries in the expiry index, among these keys of a store or of a base copy. */
function listEntryTimes(entries: readonly { readonly key: Buffer }[]): number[] {
  return entries
    .filter(
      ({ key }) => key[GENERATION_BYTES] === KIND_EXPIRY && VISITS.includes(key.toString("latin1", EXPIRY_KEY_OFFSET)),
    )
    .map(({ key }) => expiryKeyTime(key));
}

async function readEntryTimes(dataDir: string): Promise<number[]> {
  const store = createDiskStore(join(dataDir, "database"));
  await store.open();
  const iterator = store.iterate({ gte: Buffer.of(0), lt: Buffer.of(0xff) });
  const times: number[] = [];
  for (let some = await iterator.next(1000); some.length > 0; some = await iterator.next(1000))
    times.push(...listEntryTimes(some));
  await iterator.close();
  await store.close();
  return times;
}

function listExpiries(keys: readonly KeyContents[] = []): number[] {
  return keys.filter(({ key }) => VISITS.includes(key)).map(({ expiresMs }) => expiresMs);
}

const forAllVisits = (timeMs: number): number[] => VISITS.map(() => timeMs);

test.each(["cluster-stopped", "cluster-killed"])("%s has a synchronous table with kept entries", async (set) => {
  const { cluster, contents } = open(set);
  expect(contents.facts?.tables).toContainEqual(expect.objectContaining({ name: VISITED_TABLE, mode: "Synchronous" }));
  expect(contents.facts?.tables).toContainEqual(expect.objectContaining({ mode: "Asynchronous" }));
  expect(listExpiries(contents.tables[VISITED_TABLE])).toEqual(forAllVisits(VISIT_END_MS));
  for (const node of NODES)
    expect(await readEntryTimes(cluster.dataOf(node)), node).toEqual(forAllVisits(KEPT_ENTRY_MS));
});

test("a base copy of the archive has kept entries", async () => {
  const { directory, contents } = open("archive");
  const files = globSync(join(directory, "*/*/base/*/*/0*"));
  const parts = await Promise.all(files.map((key) => unpackPart({ key, bytes: readFileSync(key) })));
  const generation = Buffer.alloc(GENERATION_BYTES);
  const entries = parts
    .flatMap(({ entries }) => [...entries])
    .map(({ key }) => ({ key: Buffer.concat([generation, key]) }));
  expect(listEntryTimes(entries)).toEqual(forAllVisits(KEPT_ENTRY_MS));
  expect(listExpiries(contents.tables["orders first"])).toEqual(forAllVisits(VISIT_END_MS));
});

test.each(["alone-stopped", "alone-killed"])(
  "the kept entries of %s remove their keys unasked, and not before their expiry",
  async (set) => {
    const { cluster, directory, contents } = open(set);
    const dataDir = cluster.dataOf("alone");
    expect(await readEntryTimes(dataDir)).toEqual(forAllVisits(KEPT_ENTRY_MS));
    const clock = new LateClock();
    const node = createWholeNode({ dataDir, passwordFile: join(directory, "password") }, { clock });
    await node.start();
    const redis = new Redis({ host: "127.0.0.1", port: node.clientPort, password: "only-for-tests" });
    try {
      const reach = async (timeMs: number) => {
        clock.aheadMs = timeMs - Date.now();
        await expect.poll(() => redis.dbsize(), PATIENCE).toBe(countKeysAt(timeMs, contents.tables.default));
      };
      // The expirer has passed the kept entries once it has removed a key of their slots that expires after them.
      const markers = VISITS.map((key) => `{${key}} marker`);
      await Promise.all(markers.map((key) => redis.set(key, "", "PXAT", KEPT_ENTRY_MS + 1)));
      await reach(KEPT_ENTRY_MS + DAY_MS);
      expect(await redis.exists(VISITS)).toBe(VISITS.length);
      await reach(VISIT_END_MS + DAY_MS);
      expect(await redis.exists(VISITS)).toBe(0);
    } finally {
      redis.disconnect();
      await node.stop();
    }
  },
);
