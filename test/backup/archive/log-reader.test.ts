import * as fc from "fast-check";
import { expect, test } from "vitest";
import { listLogsBackwards, newestLogKeys, readLogHeader } from "../../../backup/archive/log-reader.ts";
import { logKey } from "../../../backup/archive/names.ts";
import { packLog } from "../../../backup/archive/objects.ts";
import type { ListCall } from "../../../backup/store/object-store.ts";
import { MemoryObjectStore } from "../../support/backup/memory-object-store.ts";
import { seededRandom } from "../../support/random-budget.ts";

const TABLE = "c/1-a/";
const keyAt = (timeMs: number) => logKey(TABLE, { timeMs, run: "0".repeat(16) });
const storeOf = (keys: readonly string[]) => new MemoryObjectStore(keys.map((key) => [key, Buffer.alloc(0)]));

test("log objects are listed newest first, from the end or from a given key, and stray files are ignored", async () => {
  const anyTime = fc.oneof(
    fc.nat(2_000_000),
    fc.nat({ max: 10 ** 14 - 1 }),
    fc.nat(20).map((n) => n * 300_000),
  );
  await fc.assert(
    fc.property(fc.uniqueArray(anyTime), fc.nat(), async (times, pick) => {
      const keys = times.map(keyAt).sort().reverse();
      const store = storeOf([...keys, `${TABLE}log/0`, `${TABLE}log/README`, `${TABLE}log/old/${keyAt(5).slice(-31)}`]);
      expect(await newestLogKeys(store, TABLE, { count: 3 })).toEqual(keys.slice(0, 3));
      const at = pick % Math.max(keys.length, 1);
      const listed = listLogsBackwards(store, TABLE, { from: keys[at] ?? keyAt(0) });
      expect(await Array.fromAsync(listed, ({ key }) => key)).toEqual(keys.slice(at));
    }),
  );
});

test("newestLogKeys needs only a few short listings to find the newest of 30,000 log objects", async () => {
  const keys = Array.from({ length: 30_000 }, (_, at) => keyAt(1.8e12 + at * 20_000));
  const store = storeOf(keys);
  const list = store.list.bind(store);
  const counts = { listings: 0, objects: 0 };
  store.list = async function* (folder: string, call?: ListCall) {
    counts.listings++;
    for await (const object of list(folder, call)) {
      counts.objects++;
      yield object;
    }
  };
  expect(await newestLogKeys(store, TABLE, { count: 2 })).toEqual(keys.slice(-2).reverse());
  expect(counts.listings).toBeLessThan(25);
  expect(counts.objects).toBeLessThan(100);
});

test.each([1, 4096])("readLogHeader reads a log object's header without needing its body (%i slots)", async (count) => {
  const base = { timeMs: 1, index: 2, sizeBytes: 3, storedBytes: 4 };
  const random = seededRandom();
  const randomInt = (end: number) => Math.floor(random() * end);
  const slots = Array.from({ length: count }, () => {
    return { position: { term: 1, index: randomInt(2 ** 40), crc: randomInt(2 ** 32) }, timeMs: 5, sinceMs: 1, base };
  });
  const header = { windows: [], logBytes: 0, slots, runs: [] };
  const bytes = await packLog(header, Buffer.from("a body that is cut off"));
  const store = new MemoryObjectStore([["log", bytes.subarray(0, -5)]]);
  expect(await readLogHeader(store, "log")).toEqual(header);
  expect(await readLogHeader(store, "none")).toBeUndefined();
});
