/** Tests kept entries of the expiry index. test/sim/engine/expiry-mutants.ts has a bug for each trap. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import { OperatingError } from "../../../../node/base/errors.ts";
import { budget } from "../../../support/random-budget.ts";
import { findUnlisted, readExpiryIndex } from "../../../support/storage/stored-expiries.ts";
import { cacheOf, forceStubs } from "../../../support/storage/stub-watch.ts";
import { lookUp, replace, SweptSlot } from "../../../support/storage/swept-slot.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";
import { TABLE } from "../../../support/storage/test-log.ts";

const COUNT = 20;
const TTL_MS = 100_000;
const noRoom = () => Promise.reject(new OperatingError("StoreFull", "no room"));

/** A slot with `COUNT` stored sessions, which have stubs and expire at `firstMs`. */
class Sessions {
  readonly slot: SweptSlot;
  readonly firstMs: number;

  private constructor(slot: SweptSlot) {
    this.slot = slot;
    this.firstMs = slot.harness.nowMs + TTL_MS;
  }

  static async open({ hasStubs = true } = {}): Promise<Sessions> {
    const sessions = new Sessions(await SweptSlot.open({ deps: { mayKeepExpiryEntries: () => true } }));
    await sessions.expireAt(sessions.firstMs);
    await sessions.restart(hasStubs);
    return sessions;
  }

  async restart(hasStubs = true): Promise<void> {
    await this.slot.restart();
    if (hasStubs) forceStubs(this.slot.engine);
    await this.slot.sweep();
  }

  expireAt(expireAtMs: number, count = COUNT): Promise<void> {
    return this.slot.fill("k", count, { expireAtMs });
  }

  async expireUpTo(timeMs: number): Promise<void> {
    this.slot.pass(timeMs - this.slot.harness.nowMs);
    await this.slot.engine.expirer.runRound();
  }

  /** Flushes, and returns the times of the index's entries, relative to `firstMs`. */
  async listTimes(): Promise<number[]> {
    const { engine, harness, space } = this.slot;
    await engine.flusher.flushAll();
    cacheOf(engine).evictClean(space);
    expect(await findUnlisted(harness.store, space.generation), "unlisted").toEqual([]);
    return (await readExpiryIndex(harness.store, space.generation)).map(({ timeMs }) => timeMs - this.firstMs);
  }
}

const times = (ms: number, count = COUNT) => new Array(count).fill(ms);

test("refreshed sessions keep their entries, which move without a read when they are due", async () => {
  const sessions = await Sessions.open();
  const { firstMs, slot } = sessions;
  for (const laterMs of [0, 10_000, 20_000]) {
    await sessions.expireAt(firstMs + laterMs);
    expect(await sessions.listTimes()).toEqual(times(0));
  }
  await sessions.expireUpTo(firstMs);
  expect([await sessions.listTimes(), slot.space.keyCount]).toEqual([times(20_000), COUNT]);
  await sessions.expireUpTo(firstMs + 20_000);
  expect([await sessions.listTimes(), slot.space.keyCount], "late expiry").toEqual([[], 0]);
  expect([slot.engine.diskReadCount, slot.engine.expirer.expiredCount]).toEqual([0, COUNT]);
});

test("a key expires on time although its moved entry is not flushed yet, and leaves no entry", async () => {
  const sessions = await Sessions.open();
  await sessions.expireAt(sessions.firstMs + 500);
  await sessions.restart();
  await sessions.expireUpTo(sessions.firstMs);
  await sessions.expireUpTo(sessions.firstMs + 500);
  expect(sessions.slot.space.keyCount, "late expiry").toBe(0);
  expect(await sessions.listTimes()).toEqual([]);
});

test("a kept entry whose record has expired too removes it at once, also after a restart", async () => {
  const sessions = await Sessions.open();
  await sessions.expireAt(sessions.firstMs + 500);
  await sessions.restart(false);
  await sessions.expireUpTo(sessions.firstMs + 500);
  expect([sessions.slot.space.keyCount, await sessions.listTimes()], "late expiry").toEqual([0, []]);
});

test("an expiry that is shortened after a refresh gets an entry of its own", async () => {
  const sessions = await Sessions.open();
  await sessions.expireAt(sessions.firstMs + 10_000);
  await sessions.expireAt(sessions.firstMs - 10_000, 2);
  expect(await sessions.listTimes()).toEqual([...times(-10_000, 2), ...times(0)]);
  await sessions.expireUpTo(sessions.firstMs);
  expect([sessions.slot.space.keyCount, await sessions.listTimes()]).toEqual([COUNT - 2, times(10_000, COUNT - 2)]);
});

test("an entry of a flush that fails is not kept", async () => {
  const sessions = await Sessions.open();
  const { engine, harness } = sessions.slot;
  await sessions.expireAt(sessions.firstMs - 50_000, 1);
  sessions.slot.space.refreshBalance = 100;
  harness.store.faults.beforeWrite = () => sessions.expireAt(sessions.firstMs - 49_000, 1).then(noRoom);
  await expect(engine.flusher.flushAll()).rejects.toMatchObject({ code: "StoreFull" });
  delete harness.store.faults.beforeWrite;
  expect(await sessions.listTimes()).toEqual([-49_000, ...times(0, COUNT - 1)]);
});

test("moves outlast a flush that fails", async () => {
  const sessions = await Sessions.open();
  const { engine, harness } = sessions.slot;
  await sessions.expireAt(sessions.firstMs + 10_000);
  await sessions.listTimes();
  await sessions.expireUpTo(sessions.firstMs);
  harness.store.faults.beforeWrite = noRoom;
  await expect(engine.flusher.flushAll()).rejects.toMatchObject({ code: "StoreFull" });
  delete harness.store.faults.beforeWrite;
  expect(await sessions.listTimes()).toEqual(times(10_000));
});

test("no entry is kept without stubs, late in a key's life, or while TTLs often shrink", async () => {
  const [uncovered, late, shrinking] = [
    await Sessions.open({ hasStubs: false }),
    await Sessions.open(),
    await Sessions.open(),
  ];
  await uncovered.expireAt(uncovered.firstMs + 1);
  await late.expireAt(late.firstMs + TTL_MS);
  await shrinking.expireAt(shrinking.firstMs - 1);
  await shrinking.listTimes();
  await shrinking.expireAt(shrinking.firstMs + 2);
  const found = [await uncovered.listTimes(), await late.listTimes(), await shrinking.listTimes()];
  expect(found, "needlessly kept").toEqual([times(1), times(TTL_MS), times(2)]);
});

test.each([
  ["by default", {}, true],
  ["in a table that evicts by expiry", { evictsByExpiry: () => true }, false],
])("whether a node keeps entries %s", async (_, options, isKept) => {
  const node = await new TestDataPlane(new TestDisk(), options).lead(1);
  const { engine } = node.plane;
  const firstMs = node.clock.wallMs() + TTL_MS;
  forceStubs(engine);
  await engine.sweeper.runRound();
  for (const timeMs of [firstMs, firstMs + 1]) {
    await node.run(0, "SET", "k", "v", "PXAT", timeMs);
    await node.endTurn();
    await node.plane.save();
  }
  const entries = await readExpiryIndex(node.disk.store, engine.slot(TABLE, 0)?.generation ?? 0);
  expect(entries, "needlessly kept").toEqual([{ key: "k", timeMs: isKept ? firstMs : firstMs + 1 }]);
});

test("a hash expires on time after its last expiring field has gone", async () => {
  const node = await new TestDataPlane(new TestDisk()).lead(1);
  const { engine } = node.plane;
  forceStubs(engine);
  await engine.sweeper.runRound();
  await node.run(0, "HSET", "h", "a", 1, "b", 2);
  await node.run(0, "PEXPIRE", "h", TTL_MS);
  await node.run(0, "HPEXPIRE", "h", 1000, "FIELDS", 1, "a");
  for (const ms of [1000, TTL_MS]) {
    await node.endTurn();
    await node.plane.save();
    node.clock.jumpWall(ms);
    await node.run(0, "SET", "tick", ms);
    await node.endTurn();
    await engine.expirer.runRound();
  }
  expect([engine.expirer.expiredFieldCount, engine.expirer.expiredCount], "late expiry").toEqual([1, 1]);
});

test("the lag counts only keys that have expired", async () => {
  const sessions = await Sessions.open();
  const { slot, firstMs } = sessions;
  await sessions.expireAt(firstMs, 600);
  await sessions.listTimes();
  await sessions.expireAt(firstMs + 90_000, 600);
  await sessions.listTimes();
  slot.pass(firstMs + 30_000 - slot.harness.nowMs);
  const lags: number[] = [];
  slot.harness.store.faults.delayRead = async () => void lags.push(slot.engine.sweeper.lagMsOf(slot.space));
  await slot.engine.expirer.runRound();
  expect(lags.length).toBeGreaterThan(1);
  expect(Math.max(...lags.slice(1)), "false lag").toBe(0);
});

test.each(["soonest", "volatile"] as const)("eviction finds the %s keys by entries that were kept", async (among) => {
  const sessions = await Sessions.open();
  const { engine, space, harness } = sessions.slot;
  await sessions.slot.fill("lasting", 10 * COUNT);
  await sessions.listTimes();
  await sessions.expireAt(sessions.firstMs + 1000);
  const sample = () => engine.sampler.sample(space, { among, count: COUNT, nowMs: harness.nowMs, random: 0.5 });
  // This sample passes the entries of dirty records, and remembers them as a gap.
  await sample();
  await sessions.listTimes();
  expect(await sample(), "not evictable").toHaveLength(COUNT);
});

const step = fc.oneof(
  { weight: 6, arbitrary: fc.record({ key: fc.nat(5), ttlMs: fc.constantFrom(0, 3000, 20_000, 20_000, 20_000) }) },
  { weight: 1, arbitrary: fc.record({ deleted: fc.nat(5) }) },
  { weight: 3, arbitrary: fc.record({ passMs: fc.constantFrom(1, 2000, 6000) }) },
  { weight: 4, arbitrary: fc.constantFrom("flush", "flush", "startFlush", "failFlush", "turn", "restart") },
);

test("under random refreshes, every stored key is listed, and expires on time", async () => {
  let keptCount = 0;
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60, size: "max" }), async (steps) => {
      const sessions = await Sessions.open();
      const { slot } = sessions;
      const expiries = new Map(Array.from({ length: COUNT }, (_, i) => [`k${i}`, sessions.firstMs]));
      const pass = async (ms: number) => {
        await sessions.expireUpTo(slot.harness.nowMs + ms);
        const live = [...expiries.values()].filter((timeMs) => timeMs === 0 || timeMs > slot.harness.nowMs);
        expect(slot.space.keyCount, "late expiry").toBe(live.length);
      };
      for (const each of steps) {
        const { engine, harness, space } = slot;
        space.refreshBalance = 100;
        harness.store.faults.beforeWrite = () => nextTurn().then(nextTurn);
        if (each === "flush") await sessions.listTimes();
        else if (each === "startFlush") void engine.flusher.flushAll().catch(() => undefined);
        else if (each === "turn") await nextTurn();
        else if (each === "restart") await sessions.restart();
        else if (each === "failFlush") {
          Object.assign(harness.store.faults, { beforeWrite: noRoom, keepsRefused: true });
          await engine.flusher.flushAll().catch(() => undefined);
          Object.assign(harness.store.faults, { beforeWrite: undefined, keepsRefused: false });
          await sessions.listTimes();
        } else if (typeof each === "object" && "passMs" in each) await pass(each.passMs);
        else if (typeof each === "object" && "deleted" in each) {
          await harness.run((tx) => lookUp(tx, `k${each.deleted}`, "header").delete(tx));
          expiries.delete(`k${each.deleted}`);
        } else if (typeof each === "object") {
          const expireAtMs = each.ttlMs && harness.nowMs + each.ttlMs;
          await harness.run((tx) => replace(tx, `k${each.key}`, { expireAtMs }));
          expiries.set(`k${each.key}`, expireAtMs);
          keptCount += Number(space.dirty?.hasKeptEntries === true);
        }
      }
      await pass(2 * TTL_MS);
      await slot.settle();
      expect(await sessions.listTimes()).toEqual([]);
    }),
    { numRuns: budget(60) },
  );
  expect(keptCount).toBeGreaterThan(20);
});
