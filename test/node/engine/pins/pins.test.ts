import assert from "node:assert";
import { expect, onTestFinished, test } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import { Prng } from "../../../../node/base/prng.ts";
import { RECORD_STRING } from "../../../../node/engine/format/record-format.ts";
import { UNMEASURED_MEMORY } from "../../../../node/resp/working-memory.ts";
import { copyRecord } from "../../../../node/shard/slot-data.ts";
import { EngineHarness, TINY_CACHE_BYTES } from "../../../support/storage/engine-harness.ts";

const KEYS = Array.from({ length: 200 }, (_, i) => `key:${i}`);
const FIRST_VALUE = "v".repeat(500);
const HEAD = Buffer.from([RECORD_STRING]);

const rangeOf = (key: string) => ({ buf: Buffer.from(key), start: 0, end: key.length });

/** Opens an engine whose stored keys are four times as large as its cache. */
async function start(maxReplyBytes = 1024 * 1024) {
  const memory = { ...UNMEASURED_MEMORY, maxReplyBytes };
  const harness = await EngineHarness.open({ engine: { cacheBytes: TINY_CACHE_BYTES }, deps: { memory } });
  const { engine, space } = harness;
  onTestFinished(() => harness.close());
  const write = (key: string, value: string | undefined) =>
    harness.run((tx) => {
      if (value === undefined) tx.deleteRecord(Buffer.from(key), 0, key.length);
      else tx.writeRecord(rangeOf(key), HEAD, Buffer.from(value), 0, value.length);
    });
  const read = (key: string) => harness.run((tx) => copyRecord(tx, Buffer.from(key))?.toString("latin1", 1));
  const pin = (keys: readonly string[], needsValue = true) => {
    const set = engine.openPins();
    return {
      set,
      ...set.load(
        keys.map((key) => ({ space, database: 0, key: rangeOf(key), need: needsValue ? "value" : "header" })),
        "command",
      ),
    };
  };
  /** Writes many other keys, which evicts every unpinned clean record from the cache. */
  const churn = async () => {
    for (const key of [...KEYS, ...KEYS]) {
      await write(`other ${key}`, FIRST_VALUE);
      if (key.endsWith("9")) await engine.flusher.flushAll();
    }
  };
  for (const key of KEYS) await write(key, FIRST_VALUE);
  await engine.flusher.flushAll();
  return { harness, engine, space, write, read, pin, churn };
}

test.each([1, 2, 3])(
  "pins change no value, count or size under writes, flushes and reverts (seed %i)",
  async (seed) => {
    const { engine, space, write, read, pin } = await start(40_000);
    const random = new Prng(seed);
    const drawPins = () =>
      pin(
        KEYS.filter(() => random.nextBelow(2) === 0),
        random.nextBelow(2) === 0,
      );
    const sets = [drawPins(), drawPins()];
    let model = new Map(KEYS.map((key) => [key, FIRST_VALUE]));
    let flushed = new Map(model);
    for (let step = 0; step < 4000; step++) {
      const key = KEYS[random.nextBelow(KEYS.length)] as string;
      const choice = random.nextBelow(100);
      if (choice < 55) assert.equal(await read(key), model.get(key));
      else if (choice < 85) {
        model.set(key, `${step}`.padEnd([10, 500, 2500][step % 3] as number));
        await write(key, model.get(key));
      } else if (choice < 90) {
        model.delete(key);
        await write(key, undefined);
      } else if (choice < 97) {
        await engine.flusher.flushAll();
        flushed = new Map(model);
      } else if (choice < 99) {
        await engine.revert(space);
        model = new Map(flushed);
      } else {
        sets.shift()?.set.release();
        sets.push(drawPins());
        await nextTurn();
      }
    }
    await Promise.all(sets.map(({ loaded }) => loaded));
    for (const { set } of sets) set.release();
    const sizeBytes = [...model].reduce((sum, [key, value]) => sum + key.length + 1 + value.length, 0);
    expect([space.keyCount, space.sizeBytes, engine.stats.pins]).toEqual([model.size, sizeBytes, 0]);
  },
);

test("values beyond the limit are read again, but can be deleted without a read", async () => {
  const { engine, write, read, pin, churn } = await start(50 * FIRST_VALUE.length);
  await pin(KEYS).loaded;
  await churn();
  const before = engine.diskReadCount;
  for (const key of KEYS) expect(await read(key)).toBe(FIRST_VALUE);
  for (const key of KEYS) await write(key, undefined);
  expect(engine.diskReadCount - before).toBe(KEYS.length - 50);
});

test("only the set whose values overflow reports a loss", async () => {
  const { pin } = await start(10 * FIRST_VALUE.length);
  const large = pin(KEYS.slice(1));
  await large.loaded;
  const small = pin(KEYS.slice(0, 1));
  await small.loaded;
  for (const { set } of [large, small]) set.load([], "command");
  expect([large.set.hasLostValues, small.set.hasLostValues]).toEqual([true, false]);
});

test("a flush invalidates the read of a pinned key only if that key was written", async () => {
  const { harness, write, read, pin, churn } = await start();
  await churn();
  const { store } = harness;
  const getMany = store.getMany.bind(store);
  const gate = Promise.withResolvers<void>();
  let readCount = 0;
  store.getMany = async (keys) => {
    const values = await getMany(keys);
    readCount += keys.length;
    await gate.promise;
    return values;
  };
  const { loaded } = pin(["key:1", "key:2"]);
  while (readCount < 2) await nextTurn();
  await write("key:1", "new");
  await churn();
  gate.resolve();
  await loaded;
  expect([await read("key:1"), await read("key:2"), readCount]).toEqual(["new", FIRST_VALUE, 3]);
});
