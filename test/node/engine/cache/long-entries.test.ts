/**
 * Long records are stored as a head and a body. Tests that a small write stores only a new head, which matches the stored body.
 */

import { createHash } from "node:crypto";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import { OperatingError } from "../../../../node/base/errors.ts";
import { deleteText, readText, writeText } from "../../../contract/transaction.contract.ts";
import { budget } from "../../../support/random-budget.ts";
import { EngineHarness, TINY_CACHE_BYTES } from "../../../support/storage/engine-harness.ts";
import { type Event, event, Scenario } from "../../../support/storage/engine-scenario.ts";

/** Returns an element of 100 bytes. All elements share a prefix, as JSON objects often do. */
const element = (id: number) =>
  `{"kind":"profile-picture","value":"${createHash("sha256").update(`${id}`).digest("hex")}"`;
const ELEMENTS = Array.from({ length: 60 }, (_, id) => element(id));

/** Sets the key to these elements, flushes, and returns the number of bytes that the flush wrote. */
async function flushedBy(harness: EngineHarness, elements: readonly string[]): Promise<number> {
  const before = harness.engine.stats.flushedBytes;
  await harness.run((tx) => writeText(tx, "k", elements.join("")));
  await harness.engine.flusher.flushAll();
  return harness.engine.stats.flushedBytes - before;
}

async function expectStored(harness: EngineHarness, elements: readonly string[]): Promise<void> {
  expect(await (await harness.crash()).run((tx) => readText(tx, "k"))).toBe(elements.join(""));
}

test.each([
  ["replaces an element", ELEMENTS.with(30, element(99))],
  ["replaces three distant elements", ELEMENTS.with(5, element(97)).with(30, element(98)).with(50, element(99))],
  ["pushes and trims", [element(99), ...ELEMENTS.slice(0, -1)]],
  ["appends and cuts the start", [...ELEMENTS.slice(1), element(99)]],
  ["moves an element forward", ELEMENTS.toSpliced(50, 1).toSpliced(10, 0, element(50))],
])("a small edit of a large record does not rewrite the whole record: the edit %s", async (_, elements) => {
  for (const way of ["cached", "on this thread", "earlier", "on the pool"]) {
    let harness = await EngineHarness.open();
    await flushedBy(harness, ELEMENTS);
    if (way !== "cached") harness = await (way === "on the pool" ? harness.restartOnRemoteDisk() : harness.crash());
    if (way === "earlier") await harness.run((tx) => readText(tx, "k"));
    expect(await flushedBy(harness, elements), way).toBeLessThan(600);
    await expectStored(harness, elements);
  }
});

test("a large record is rewritten in full when its changes reach an eighth of its size, or it shrinks by a quarter", async () => {
  const harness = await EngineHarness.open();
  const withBodies: number[] = [];
  let elements = ELEMENTS;
  for (let i = 0; i < 18; i++) {
    elements = [...elements.slice(1), element(100 + i)];
    if ((await flushedBy(harness, elements)) > 2048) withBodies.push(i);
  }
  expect(withBodies).toEqual([0, 8, 16]);
  expect(await flushedBy(harness, elements.slice(0, 40))).toBeGreaterThan(4000);
});

test("an edit of a large record is stored intact even if an earlier, failed deletion reached the database", async () => {
  const harness = await EngineHarness.open();
  const { store, engine, space } = harness;
  await flushedBy(harness, ELEMENTS);
  // Delete the key without a log entry, as the expirer does, so that no replay repeats the deletion.
  const tx = engine.begin(space, harness.nowMs, 0);
  deleteText(tx, "k");
  tx.commit();
  store.faults.keepsRefused = true;
  store.faults.beforeWrite = () => Promise.reject(new OperatingError("StoreFull", "no room"));
  await expect(engine.flusher.flushAll()).rejects.toMatchObject({ code: "StoreFull" });
  store.faults.beforeWrite = async () => {};
  await engine.revert(space);
  await flushedBy(harness, ELEMENTS.with(3, element(99)));
  await expectStored(harness, ELEMENTS.with(3, element(99)));
});

test("a two-step read of a large record succeeds if the database is reopened between the steps", async () => {
  const first = await EngineHarness.open();
  await flushedBy(first, ELEMENTS);
  const harness = await first.restartOnRemoteDisk();
  const { store, engine } = harness;
  const getMany = store.getMany.bind(store);
  store.faults.beforeOpen = () => nextTurn().then(nextTurn).then(nextTurn);
  store.getMany = async (keys) => {
    store.getMany = getMany;
    const values = await getMany(keys);
    void engine.flusher.reopenStore();
    await nextTurn();
    return values;
  };
  expect(await harness.run((tx) => readText(tx, "k"))).toBe(ELEMENTS.join(""));
  expect(harness.missCount).toBeGreaterThan(0);
});

const key = fc.constantFrom("a", "b", "c", "d");
const value = fc
  .tuple(fc.nat(3), fc.constantFrom(20, 23, 50, 59, 60, 60, 60), fc.array(fc.nat(59), { maxLength: 3 }))
  .map(([from, to, changed]) =>
    ELEMENTS.map((one, i) => (changed.includes(i) ? element(-i) : one))
      .slice(from, to)
      .join(""),
  );
const operation = fc.oneof(
  { weight: 12, arbitrary: fc.record({ kind: fc.constantFrom("write", "writeExpiring"), key, value }) },
  fc.record({ kind: fc.constant("delete"), key }),
);
const write = fc
  .array(operation, { minLength: 1, maxLength: 2 })
  .map((operations) => ({ kind: "run", operations, keeps: true }) as Event);

test.each([
  [TINY_CACHE_BYTES, 1],
  [TINY_CACHE_BYTES, 1000],
  [64 * 1024 * 1024, 1],
])(
  "edits of large records survive flushes, full disks and crashes: cache of %i bytes, reads of %i µs",
  async (cacheBytes, readUs) => {
    const events = fc.array(
      fc.oneof(
        write,
        event.filter(({ kind }) => kind !== "run"),
      ),
      { maxLength: 60, size: "max" },
    );
    const property = fc.property(events, async (drawn) => {
      const options = { engine: { cacheBytes } };
      const first = await EngineHarness.open(options);
      first.slowReads(readUs);
      first.store.faults.beforeWrite = () => nextTurn().then(nextTurn);
      first.store.faults.delayRead = nextTurn;
      const scenario = new Scenario(first, async () => {
        const next = await scenario.harness.crash(options);
        next.slowReads(readUs);
        return next;
      });
      for (const each of [...drawn, { kind: "flush" }, { kind: "crash" }] as Event[]) await scenario.play(each);
    });
    await fc.assert(property, { numRuns: budget(30) });
  },
);
