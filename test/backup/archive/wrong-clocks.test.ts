/**
 * Tests restores when a clock was wrong.
 * A restore must include every write before the requested time, or fail with an error that names the clock.
 */

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { packLog, unpackLog } from "../../../backup/archive/objects.ts";
import { codeOf, messageOf } from "../../../node/base/errors.ts";
import { ArchiverWorld, DAY_MS } from "../../support/backup/archiver-world.ts";
import { MemoryObjectStore } from "../../support/backup/memory-object-store.ts";
import { indexesAt, PlannedRestore, restoredIndexes, writeAndStore } from "../../support/backup/planned-restore.ts";
import { budget } from "../../support/random-budget.ts";

const HOUR_MS = 3_600_000;
const REFUSAL = { code: "ClockWrong", message: expect.stringMatching(/clock was wrong.*--clock store/) };

async function startWorld(): Promise<ArchiverWorld> {
  const world = await ArchiverWorld.create();
  world.startArchiver();
  await world.archived();
  await writeAndStore(world);
  return world;
}

/** Copies the archive into a new store, in which every object has a new upload time. */
async function copyOf(world: ArchiverWorld, laterMs = 7 * DAY_MS): Promise<{ store: MemoryObjectStore }> {
  const store = new MemoryObjectStore();
  store.clock = { wallMs: () => world.clock.wallMs() + laterMs };
  for (const [key, bytes] of world.store.objects) await store.put(key, bytes);
  return { store };
}

/** Rewrites the log objects as an archiver of feature level 7 stored them. */
async function dropUploadTimes(store: MemoryObjectStore): Promise<void> {
  for (const [key, bytes] of [...store.objects].filter(([key]) => key.includes("/log/"))) {
    const { header, runs } = await unpackLog({ key, bytes });
    await store.put(key, await packLog({ ...header, previousUpload: undefined }, Buffer.concat(runs), 7));
  }
}

describe.each([
  ["a node's clock", false],
  ["the clock shared by a node, the archiver and the store", true],
])("after %s was an hour ahead", (_, isOneMachine) => {
  test("a restore by time that would miss 100 writes is refused, but a restore by the store's clock includes them", async () => {
    const world = await startWorld();
    const beforeMs = await writeAndStore(world);
    await writeAndStore(world);
    const setAhead = (leadMs: number) =>
      Object.assign(world.offsetsMs, { nodes: [leadMs, 0, 0] }, isOneMachine && { archiver: leadMs, store: leadMs });
    setAhead(HOUR_MS);
    await writeAndStore(world);
    setAhead(0);
    const timeMs = await writeAndStore(world, 100);
    const lastMs = await writeAndStore(world);
    await expect(restoredIndexes(world, { timeMs })).rejects.toMatchObject(REFUSAL);
    expect(await restoredIndexes(world, { timeMs, clock: "store" })).toEqual(indexesAt(world, timeMs));
    expect(await restoredIndexes(world, { timeMs, clock: "table" })).toEqual(
      indexesAt(world, beforeMs).map((index) => index + 3),
    );
    expect(await restoredIndexes(world, { timeMs: beforeMs })).toEqual(indexesAt(world, beforeMs));
    const latest = await PlannedRestore.begin(world);
    expect(await latest.finish()).toEqual(indexesAt(world, lastMs));
    // The restore's time must not come from the clock that was an hour ahead, or keys with a shorter TTL would be expired.
    expect(latest.plan.moment.timeMs).toBeLessThan(lastMs);
    await writeAndStore(world);
    const { ends: _ends, ...journaled } = latest.plan.moment;
    expect(await restoredIndexes(world, {}, journaled)).toEqual(indexesAt(world, lastMs));
  });
});

test.each([
  ["a week later", 7 * DAY_MS],
  ["before 2020", -20 * 365 * DAY_MS],
])(
  "a copy whose objects are dated %s still shows a wrong clock, also across a restart of the archiver",
  async (_, laterMs) => {
    const world = await startWorld();
    const beforeMs = await writeAndStore(world);
    await writeAndStore(world);
    world.offsetsMs.nodes[0] = HOUR_MS;
    await writeAndStore(world);
    world.offsetsMs.nodes[0] = 0;
    const timeMs = await writeAndStore(world, 100);
    world.archivers[0]?.kill();
    world.startArchiver();
    await writeAndStore(world);
    const lastMs = await writeAndStore(world);
    const copy = await copyOf(world, laterMs);
    await expect(restoredIndexes(copy, { timeMs })).rejects.toMatchObject(REFUSAL);
    expect(await restoredIndexes(copy, { timeMs, clock: "store" })).toEqual(indexesAt(world, timeMs));
    expect(await restoredIndexes(copy, { timeMs: beforeMs })).toEqual(indexesAt(world, beforeMs));
    expect(await restoredIndexes(copy, { timeMs: beforeMs, clock: "store" })).toEqual(indexesAt(world, beforeMs));
    // The upload time of the newest object is unknown, so the store may have had it by then.
    await expect(restoredIndexes(copy, { timeMs: lastMs, clock: "store" })).rejects.toMatchObject({
      code: "TimeOutsideWindow",
    });
    const latest = await PlannedRestore.begin(copy);
    expect(await latest.finish()).toEqual(indexesAt(world, lastMs));
    expect(latest.plan.moment.timeMs).toBeLessThan(lastMs);
  },
);

test("if the leader's clock was ahead from the start, a restore by time reports the wrong clock, and works by the store's clock", async () => {
  const world = await ArchiverWorld.create();
  world.offsetsMs.nodes[0] = HOUR_MS;
  world.startArchiver();
  const timeMs = await writeAndStore(world);
  await writeAndStore(world);
  await expect(restoredIndexes(world, { timeMs })).rejects.toMatchObject(REFUSAL);
  expect(await restoredIndexes(world, { timeMs, clock: "store" })).toEqual(indexesAt(world, timeMs));
});

test.each([7, 8])(
  "at level %i, a restore includes the writes made after an idle leader's wrong clock extended the window into the future",
  async (level) => {
    const world = await startWorld();
    world.offsetsMs.nodes[0] = HOUR_MS;
    await world.until(() => (world.report?.windows.at(-1)?.untilMs ?? 0) > world.clock.wallMs() + HOUR_MS / 2);
    await world.failOver(1);
    const timeMs = await writeAndStore(world, 100);
    const lastMs = await writeAndStore(world);
    const copy = await copyOf(world);
    if (level < 8) await dropUploadTimes(copy.store);
    // From level 8 on, the copy shows the wrong clock as the original does, so the user must choose a clock.
    if (level >= 8) await expect(restoredIndexes(copy, { timeMs })).rejects.toMatchObject(REFUSAL);
    const clock = level >= 8 ? "table" : undefined;
    expect(await restoredIndexes(copy, { timeMs, clock })).toEqual(indexesAt(world, timeMs));
    for (const archive of [world, copy]) {
      const latest = await PlannedRestore.begin(archive);
      expect(await latest.finish()).toEqual(indexesAt(world, lastMs));
      expect(latest.plan.moment.timeMs).toBeLessThan(lastMs);
    }
  },
);

test("a restore to a time is refused if the leader's clock was behind then, since it would include later writes", async () => {
  const world = await startWorld();
  world.offsetsMs.nodes[0] = -HOUR_MS;
  for (let count = 0; count < 20; count++) await writeAndStore(world);
  const timeMs = world.clock.wallMs();
  for (let count = 0; count < 6; count++) await writeAndStore(world);
  world.offsetsMs.nodes[0] = 0;
  await writeAndStore(world);
  for (const archive of [world, await copyOf(world)]) {
    await expect(restoredIndexes(archive, { timeMs })).rejects.toMatchObject(REFUSAL);
    expect(await restoredIndexes(archive, { timeMs, clock: "store" })).toEqual(indexesAt(world, timeMs));
  }
});

test.each([
  ["long", 120_000],
  ["short", 20_000],
])(
  "a restore by the store's clock refuses a time during an archiver outage, and suggests an earlier time (%s outage)",
  async (_, outageMs) => {
    const world = await startWorld();
    const beforeMs = world.clock.wallMs();
    world.archivers[0]?.kill();
    await world.write();
    await world.clock.advanceAsync(outageMs);
    const timeMs = world.clock.wallMs();
    await world.clock.advanceAsync(2000);
    world.startArchiver();
    await writeAndStore(world);
    const refusal: unknown = await restoredIndexes(world, { timeMs, clock: "store" }).catch((error) => error);
    expect(refusal).toMatchObject({ code: "TimeOutsideWindow", data: { latestMs: timeMs } });
    const namedMs = Date.parse(/--time (\S+Z)/.exec(messageOf(refusal))?.[1] ?? "");
    expect(await restoredIndexes(world, { timeMs: namedMs, clock: "store" })).toEqual(indexesAt(world, beforeMs));
    expect(await restoredIndexes(world, { timeMs, clock: "table" })).toEqual(indexesAt(world, timeMs));
  },
);

test("a restore by the store's clock accepts a time between two log objects of an idle table", async () => {
  const world = await startWorld();
  await world.clock.advanceAsync(20_000);
  const timeMs = world.clock.wallMs();
  await world.clock.advanceAsync(1000);
  await writeAndStore(world);
  expect(await restoredIndexes(world, { timeMs, clock: "store" })).toEqual(indexesAt(world, timeMs));
});

test("slow uploads, a copied archive and a constant offset of the store's clock do not make a restore refuse a time", async () => {
  for (const storeMs of [0, -20_000, HOUR_MS]) {
    const world = await ArchiverWorld.create();
    world.offsetsMs.store = storeMs;
    world.startArchiver();
    await writeAndStore(world);
    world.store.before = (operation) => operation === "put" && new Promise<void>((end) => world.clock.after(8000, end));
    const times = [];
    for (let count = 0; count < 10; count++) {
      times.push(await world.write());
      await world.clock.advanceAsync(4000);
    }
    world.store.before = () => undefined;
    await writeAndStore(world);
    for (const archive of [world, await copyOf(world)]) {
      for (const timeMs of times) expect(await restoredIndexes(archive, { timeMs })).toEqual(indexesAt(world, timeMs));
    }
  }
});

test("if a slow first upload hides that the store's clock was always behind, a restore needs the table's clock", async () => {
  const world = await ArchiverWorld.create();
  world.offsetsMs.store = -20_000;
  world.store.before = (operation) => operation === "put" && new Promise<void>((end) => world.clock.after(8000, end));
  world.startArchiver();
  await writeAndStore(world);
  world.store.before = () => undefined;
  await writeAndStore(world);
  const timeMs = await writeAndStore(world);
  await writeAndStore(world);
  // These upload times would be the same if a node's clock had jumped ahead after the first log object.
  await expect(restoredIndexes(world, { timeMs })).rejects.toMatchObject(REFUSAL);
  expect(await restoredIndexes(world, { timeMs, clock: "table" })).toEqual(indexesAt(world, timeMs));
});

test("the last writes before a pause become restorable while the leader's clock is behind its slots' time", async () => {
  const world = await startWorld();
  world.offsetsMs.nodes[1] = -HOUR_MS;
  await writeAndStore(world);
  await world.failOver(1);
  for (let count = 0; count < 4; count++) await writeAndStore(world);
  const lastMs = await writeAndStore(world);
  await world.clock.advanceAsync(5000);
  expect(await restoredIndexes(world)).toEqual(indexesAt(world, lastMs));
});

test("however the clocks jump, a successful restore includes every write from before the requested time", async () => {
  const step = fc.oneof(
    fc.constantFrom("write", "write", "idle", "failOver", "restart"),
    fc.record({ party: fc.nat(3), offsetMs: fc.constantFrom(0, 0, 600_000, HOUR_MS, 30 * DAY_MS, -HOUR_MS) }),
  );
  const property = fc.property(fc.array(step, { minLength: 8, maxLength: 16 }), async (story) => {
    const world = await startWorld();
    const times: number[] = [];
    for (const one of story) {
      if (one === "write") times.push(await writeAndStore(world));
      else if (one === "idle") await world.clock.advanceAsync(3000);
      else if (one === "failOver") await world.failOver((world.leader + 1) % 3);
      else if (one === "restart") {
        world.archivers[0]?.kill();
        world.startArchiver();
      } else if (one.party === 3) world.offsetsMs.archiver = one.offsetMs;
      else world.offsetsMs.nodes[one.party] = one.offsetMs;
    }
    const lastMs = await writeAndStore(world);
    expect(await restoredIndexes(world)).toEqual(indexesAt(world, lastMs));
    for (const timeMs of times) {
      const wanted = indexesAt(world, timeMs);
      expect(await restoredIndexes(world, { timeMs, clock: "store" })).toEqual(wanted);
      const result = await restoredIndexes(world, { timeMs }).catch(codeOf);
      if (!Array.isArray(result)) expect(["ClockWrong", "TimeOutsideWindow"]).toContain(result);
      else for (const [slot, index] of result.entries()) expect(index).toBeGreaterThanOrEqual(wanted[slot] as number);
    }
  });
  await fc.assert(property, { numRuns: budget(10), endOnFailure: true });
});
