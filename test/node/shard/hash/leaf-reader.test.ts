import { expect, onTestFinished, test, vi } from "vitest";
import { KIND_PAGE, pageKey } from "../../../../node/engine/format/key-codec.ts";
import { hashSlot } from "../../../../node/shard/hash/slot-hash.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";

type Words = readonly (string | number)[];

const ELEMENT_COUNT = 6000;
const ELEMENT_BYTES = 400;
/** The kernel's 128 KiB of read-ahead, in pages. */
const AHEAD_PAGES = 32;
const PAGE_KEY_BYTES = pageKey(1, 1, 1).length;

const element = (at: number) => `${at}`.padEnd(ELEMENT_BYTES, "e");
const scatter = (at: number) => (at * 3709) % ELEMENT_COUNT;

/**
 * Writes one key, and counts the reads of its pages from the store.
 * The simulated disk has a page cache, and reads ahead when a page is close behind the previously read one.
 */
async function watchReads(write: (at: number) => Words) {
  const node = await new TestDataPlane(new TestDisk(), { segmentBytes: 1 << 24 }).lead(1);
  onTestFinished(() => node.plane.stop());
  for (let at = 0; at < ELEMENT_COUNT; at++) expect(await node.run(0, ...write(at))).not.toMatch(/^-/);
  await node.endTurn();
  const counts = { diskReads: 0, scannedPages: 0, openScans: 0 };
  const cached = new Set<string>();
  let last = 0;
  const notePage = (key: Buffer): void => {
    if (key[8] !== KIND_PAGE || key.length !== PAGE_KEY_BYTES) return;
    const [tree, page] = [key.readUIntBE(9, 6), key.readUInt32BE(15)];
    if (!cached.has(`${tree}/${page}`)) {
      counts.diskReads++;
      const pageCount = page > last && page <= last + 2 ? AHEAD_PAGES : 1;
      for (let ahead = 0; ahead < pageCount; ahead++) cached.add(`${tree}/${page + ahead}`);
    }
    last = page;
  };
  const { store } = node.disk;
  const [pin, iterate] = [store.pin.bind(store), store.iterate.bind(store)];
  vi.spyOn(store, "pin").mockImplementation((snapshot) => {
    const real = pin(snapshot);
    const getMany = (keys: readonly Buffer[]) => {
      for (const key of keys) notePage(key);
      return real.getMany(keys);
    };
    return { getMany, close: () => real.close() };
  });
  vi.spyOn(store, "iterate").mockImplementation((range, snapshot) => {
    const real = iterate(range, snapshot);
    if (range.gte[8] !== KIND_PAGE) return real;
    counts.openScans++;
    return {
      next: async (count, maxBytes) => {
        const entries = await real.next(count, maxBytes);
        for (const { key } of entries) notePage(key);
        counts.scannedPages += entries.length;
        return entries;
      },
      close: () => {
        counts.openScans--;
        return real.close();
      },
    };
  });
  return { node, counts };
}

const addField = (at: number): Words => ["HSET", "key", at, element(at)];

test.each<{ name: string; write: (at: number) => Words; isScanned: boolean }>([
  { name: "hash", write: addField, isScanned: true },
  { name: "set", write: (at) => ["SADD", "key", element(at)], isScanned: true },
  { name: "sorted set", write: (at) => ["ZADD", "key", scatter(at), element(at)], isScanned: true },
  {
    name: "string written at random",
    write: (at) => ["SETRANGE", "key", scatter(at) * ELEMENT_BYTES, element(at)],
    isScanned: true,
  },
  { name: "list that grew at its head", write: (at) => ["LPUSH", "key", element(at)], isScanned: false },
  { name: "list that grew at its tail", write: (at) => ["RPUSH", "key", element(at)], isScanned: false },
  { name: "stream", write: (at) => ["XADD", "key", `${at + 1}-0`, "f", element(at)], isScanned: false },
])("hashing a large $name takes at most 0.25 disk reads for 4 kB", async ({ write, isScanned }) => {
  const { node, counts } = await watchReads(write);
  await node.replica(0).digest();
  expect(counts.diskReads).toBeGreaterThan(0);
  expect(counts.diskReads / ((ELEMENT_COUNT * ELEMENT_BYTES) / 4000)).toBeLessThanOrEqual(0.25);
  expect(counts.scannedPages > 0).toBe(isScanned);
  expect(counts.openScans).toBe(0);
});

test("the hash is that of the snapshot, although the scan sees later writes", async () => {
  const { node } = await watchReads(addField);
  const hash = await node.replica(0).digest();
  const slot = await node.replica(0).openStored();
  for (let at = 0; at < 100; at++) await node.run(0, "HSET", "key", at, "changed");
  await node.endTurn();
  expect(await node.replica(0).digest()).not.toBe(hash);
  expect((await hashSlot(slot, { pause: () => undefined })).hash).toBe(hash);
});

test("cancelling the hash stops the scan, and closes its iterator", async () => {
  const { node, counts } = await watchReads(addField);
  const pause = () => {
    if (counts.scannedPages > 0) throw new Error("cancelled");
    return undefined;
  };
  await expect(hashSlot(await node.replica(0).openStored(), { pause })).rejects.toThrow("cancelled");
  expect(counts.scannedPages).toBeLessThan(100);
  expect(counts.openScans).toBe(0);
});
