/** The replicator between the simulation's models. Every time in here is virtual, and the checker judges each step. */

import { describe, expect, test } from "vitest";
import { present } from "../../../node/base/assert.ts";
import { tagOfPromotion } from "../../../node/meta/api/promotion-tag.ts";
import { type Process, StandbyWorld } from "../../sim/standby/world.ts";
import { seeds } from "../../support/random-budget.ts";

async function follow(slotCount = 3, seed = 1): Promise<{ world: StandbyWorld; process: Process }> {
  const world = new StandbyWorld({ seed, slotCount });
  const process = world.start();
  await world.until(120_000, () => world.report?.reachedMs !== undefined);
  await world.pass(3000);
  return { world, process };
}

function lagMs(world: StandbyWorld): number {
  return world.clock.wallMs() - (world.report?.reachedMs ?? 0);
}

function reasonOf(world: StandbyWorld): string | undefined {
  return world.report?.problem?.reason;
}

/** Leaves the slots at no cut: the follower of slot 1 misses some cuts, and then takes over. */
async function fallBack(world: StandbyWorld): Promise<void> {
  const slot = world.slot(1);
  slot.follower = "down";
  await world.pass(30_000);
  const before = slot.possibleData[0];
  world.setStore("failing");
  await world.pass(2000);
  world.failOver(1);
  slot.follower = "live";
  expect(slot.possibleData).not.toContain(before);
}

describe("following", () => {
  test("keeps up without a manager and with a follower that is stuck", async () => {
    const { world, process } = await follow();
    world.isManagerUp = false;
    world.slot(0).follower = "stuck";
    for (let second = 0; second < 20; second++) {
      await world.pass(1000);
      expect(world.clock.wallMs() - (process.replicator.report.reachedMs ?? 0)).toBeLessThan(6000);
    }
  });

  test("reports a source that has become read-only, until it takes writes again", async () => {
    const { world } = await follow();
    world.source.isReadOnly = true;
    await world.until(65_000, () => world.report?.isSourceReadOnly);
    world.source.isReadOnly = false;
    await world.pass(65_000);
    expect(world.report?.isSourceReadOnly).toBeUndefined();
  });

  test("checks a moment without promoting, and does not pass it meanwhile", async () => {
    const { world } = await follow();
    const ask = async (moment: object) => {
      world.check = moment;
      await world.pass(8000);
      expect(world.report?.checked?.moment).toEqual(moment);
      return world.report?.checked?.problem?.reason;
    };
    const timeMs = world.clock.wallMs() + 2000;
    expect(await ask({ timeMs })).toBeUndefined();
    expect(world.report?.reachedMs).toBeLessThanOrEqual(timeMs);
    expect(await ask({ timeMs: timeMs - 6000 })).toBe("PromotionPassed");
    expect(await ask({ backup: "mistyped" })).toBeDefined();
    world.check = undefined;
    await world.pass(5000);
    expect([world.report?.checked, reasonOf(world), world.promoted]).toEqual([undefined, undefined, undefined]);
    expect(lagMs(world)).toBeLessThan(4000);
  });

  test("keeps the delay", async () => {
    const { world } = await follow();
    world.spec = { ...world.spec, delaySeconds: 10 };
    await world.pass(20_000);
    expect(lagMs(world)).toBeGreaterThanOrEqual(10_000);
    expect(lagMs(world)).toBeLessThan(13_000);
  });

  test("fills and promotes 1,024 slots, and a cut calls only the slots that change", async () => {
    const { world } = await follow(1024);
    const counts = { status: 0, other: 0 };
    world.onCall = ({ method }) => counts[method === "status" ? "status" : "other"]++;
    await world.pass(4000);
    expect(counts.other).toBeLessThan(200);
    expect(counts.status).toBeLessThan(1024 + 200);
    world.promote({});
    await world.until(10_000, () => world.promoted);
  });

  test("resumes a fill slot by slot, and is filled only at its first cut", async () => {
    const world = new StandbyWorld({ seed: 1, slotCount: 12 });
    world.source.batchMs = 2000;
    const first = world.start();
    await world.until(30_000, () => world.slots.filter(({ state }) => state.applied).length === 8);
    expect(world.report).toMatchObject({ isFilled: false, copy: { cause: "Fill", totalSlots: 12 } });
    first.kill();
    world.source.counts.opened = 0;
    world.start();
    await world.until(30_000, () => world.report?.isFilled);
    expect(world.source.counts.opened).toBe(4);
  });

  test.each([0, 1, 2, 3, 4, 5])(
    "stays promotable during a repair, and copies again only slot %i after its failover",
    async (lost) => {
      const { world } = await follow(6);
      const { source } = world;
      world.setStore("failing");
      await world.pass(10_000);
      const { reachedMs } = present(world.report, "a report");
      for (const slot of world.slots.keys()) source.cutLog(slot);
      Object.assign(source, { batchMs: 2000, store: "up" }).counts.opened = 0;
      await world.until(30_000, () => world.report?.copy?.doneSlots === 4);
      expect(world.report).toMatchObject({ isFilled: true, reachedMs, copy: { cause: "Gap", totalSlots: 6 } });
      world.failOver(lost);
      world.promote({});
      await world.until(30_000, () => world.promoted);
      expect(source.counts.opened).toBe(7);
      expect(world.promoted?.shortfall).toBeUndefined();
    },
  );

  test.each(["discard", "stage", "stageCopy"])(
    "a %s that meets a failover keeps the part that the new leader has yet to apply",
    async (erasing) => {
      for (const seed of seeds({ first: 1, count: 15 })) {
        const { world } = await follow(2, seed);
        let awaited: string | undefined = "apply";
        world.onCall = ({ slot, method }) => {
          if (slot !== 0 || method !== awaited) return;
          awaited = method === "apply" ? erasing : undefined;
          if (method === erasing) {
            world.failOver(0);
            world.slot(0).leaderlessUntilMs = 0;
            return;
          }
          // The follower is late, but within the time that the replicator waits for it.
          world.slot(0).follower = "stuck";
          world.clock.after(1500, () => Object.assign(world.slot(0), { follower: "live" }));
          world.source.write([0, 1]);
          world.clock.after(1, () => {
            world.source.upload();
            if (erasing === "discard") world.slot(1).refusal = "NoRoom";
            if (erasing === "stageCopy") world.source.cutLog(0);
          });
        };
        await world.until(30_000, () => awaited === undefined);
        await world.pass(20);
        world.setStore("failing");
        world.promote({});
        await world.until(60_000, () => world.promoted);
        expect(world.promoted?.shortfall?.reason).not.toBe("SlotsApart");
      }
    },
  );

  test("notices an empty slot while the store hangs, and fills it afterwards", async () => {
    const { world } = await follow();
    world.setStore("deaf");
    await world.pass(2000);
    world.emptySlot(2);
    await world.until(7000, () => world.report?.isFilled === false);
    expect(world.report?.reachedMs).toBeUndefined();
    await world.until(15_000, () => reasonOf(world) === "ArchiveUnreadable");
    world.setStore("up");
    await world.until(15_000, () => world.report?.isFilled && reasonOf(world) === undefined);
  });

  test.each([
    ["NoRoom", /more disk space/],
    ["EntryTooNew", /Upgrade the standby first/],
    ["BadEntries", /pika backup verify/],
  ] as const)("reports the refusal %s with its remedy, until it ends", async (refusal, remedy) => {
    const { world } = await follow();
    world.slot(1).refusal = refusal;
    await world.until(10_000, () => reasonOf(world) === refusal);
    expect(world.report?.problem?.message).toMatch(remedy);
    world.slot(1).refusal = undefined;
    await world.until(20_000, () => reasonOf(world) === undefined && lagMs(world) < 5000);
  });

  test("ends at its signal, although the store ignores that", async () => {
    const world = new StandbyWorld({ seed: 1, slotCount: 2 });
    const stop = new AbortController();
    const process = world.start(stop.signal);
    await world.until(10_000, () => world.report?.isFilled);
    world.setStore("deaf");
    await world.pass(3000);
    stop.abort();
    await world.until(3000, () => process.state === "ended");
  });
});

describe("two processes", () => {
  test("the newer one works, and the older one takes over only when that has died", async () => {
    const { world, process: older } = await follow();
    const newer = world.start();
    await world.until(7000, () => older.replicator.report.problem?.reason === "Superseded");
    const { claim } = newer.replicator.report;
    world.isSourceUp = false;
    await world.pass(60_000);
    expect(world.slot(0).state.claim).toBe(claim);
    world.isSourceUp = true;
    newer.kill();
    await world.until(20_000, () => world.report?.run === older.replicator.report.run && lagMs(world) < 5000);
  });

  test("finish a long copy even without a manager", async () => {
    const world = new StandbyWorld({ seed: 1, slotCount: 1 });
    world.source.batchMs = 50_000;
    const processes = [world.start(), world.start()];
    await world.pass(5000);
    world.isManagerUp = false;
    await world.until(900_000, () => processes.some(({ replicator }) => replicator.report.isFilled));
  });
});

describe("a promotion", () => {
  test("takes less than 5 s, and has all that is archived", async () => {
    const { world, process } = await follow();
    const { archivedMs } = world.source;
    world.promote({});
    await world.until(5000, () => process.state === "ended");
    expect(world.promoted?.shortfall).toBeUndefined();
    expect(world.promoted?.reachedMs).toBeGreaterThanOrEqual(archivedMs);
  });

  test.each(["failing", "hanging", "deaf", "damaged"] as const)(
    "gives up a store that is %s after 15 s, and says so",
    async (state) => {
      const { world } = await follow();
      world.source.write([0, 1, 2]);
      await world.pass(2);
      world.source.upload();
      world.setStore(state);
      world.promote({});
      await world.pass(14_000);
      expect(world.promoted).toBeUndefined();
      await world.until(8000, () => world.promoted);
      expect(world.promoted?.shortfall?.reason).toBe("ArchiveUnreadable");
    },
  );

  test("takes less than 5 s if the store has been lost for long", async () => {
    const { world } = await follow();
    world.setStore("hanging");
    await world.pass(60_000);
    world.promote({});
    await world.until(5000, () => world.promoted);
  });

  test("waits for a slow archive whose store answers", async () => {
    const { world } = await follow();
    world.source.batchMs = 40_000;
    world.source.loseAfter(world.clock.wallMs() - 3000);
    world.promote({});
    await world.until(200_000, () => world.promoted);
    expect(world.source.counts.LostWrites).toBeGreaterThan(0);
    expect(world.promoted?.shortfall).toBeUndefined();
  });

  test.each([6000, 12_000])("of a delayed standby waits for a store that answers after %i ms", async (latencyMs) => {
    const { world } = await follow();
    world.spec = { ...world.spec, delaySeconds: 60 };
    await world.pass(30_000);
    world.source.latencyMs = latencyMs;
    world.isSourceUp = false;
    world.promote({});
    await world.until(600_000, () => world.promoted);
    expect(world.promoted).toEqual({ reachedMs: world.source.archivedMs });
  });

  test.each([
    ["a backup that does not exist", { backup: "mistyped" }, "WaitingForArchive"],
    ["a time that has passed", { timeMs: 1 }, "PromotionPassed"],
  ])("to %s leaves the standby following", async (_, promotion, reason) => {
    const { world } = await follow();
    world.promote(promotion);
    await world.pass(300_000);
    expect([reasonOf(world), world.promoted]).toEqual([reason, undefined]);
    expect(lagMs(world)).toBeLessThan(65_000);
  });

  test("to a time never gives the store up, and cannot go back", async () => {
    const { world } = await follow();
    world.promote({ timeMs: world.clock.wallMs() - 4000 });
    await world.until(3000, () => reasonOf(world) === "PromotionPassed");
    const timeMs = world.clock.wallMs() + 5000;
    world.promote({ timeMs, acceptsLoss: true });
    await world.until(3000, () => reasonOf(world) === "WaitingForArchive");
    world.setStore("failing");
    await world.pass(60_000);
    expect(world.promoted).toBeUndefined();
    world.setStore("up");
    await world.until(5000, () => world.promoted);
    expect(world.promoted).toEqual({ reachedMs: timeMs, expired: { keyCount: 6, fieldCount: 0 } });
  });

  test("waits for a follower that is behind, but not for one that is down", async () => {
    const { world } = await follow();
    world.slot(2).follower = "stuck";
    world.promote({});
    await world.until(10_000, () => reasonOf(world) === "FollowersBehind");
    world.slot(2).follower = "down";
    await world.until(5000, () => world.promoted);
  });

  test("with acceptLoss does not wait long for a follower, and lacks nothing", async () => {
    const { world } = await follow();
    world.slot(2).follower = "stuck";
    world.promote({});
    await world.pass(30_000);
    expect(world.report?.problem).toEqual({
      reason: "FollowersBehind",
      message: expect.stringContaining("acceptLoss"),
    });
    world.promote({ acceptsLoss: true });
    await world.until(10_000, () => world.promoted);
    expect(world.promoted?.shortfall).toBeUndefined();
  });

  test.each(["NoRoom", "EntryTooNew", "BadEntries"] as const)(
    "stops before %s only with acceptLoss",
    async (reason) => {
      const { world } = await follow();
      world.slot(1).refusal = reason;
      await world.until(10_000, () => reasonOf(world) === reason);
      world.promote({});
      await world.pass(40_000);
      expect(world.report?.problem).toEqual({ reason, message: expect.stringContaining("acceptLoss") });
      const reachedMs = world.report?.reachedMs;
      world.promote({ acceptsLoss: true });
      await world.until(5000, () => world.promoted);
      expect(world.promoted).toMatchObject({ reachedMs, shortfall: { reason: "WritesLeftOut" } });
    },
  );

  test("with acceptLoss gives a repair 15 s", async () => {
    const { world } = await follow();
    world.source.batchMs = 3_600_000;
    world.source.loseAfter(world.clock.wallMs() - 3000);
    await world.pass(30_000);
    world.promote({ acceptsLoss: true });
    await world.pass(14_000);
    expect(world.promoted).toBeUndefined();
    await world.until(5000, () => world.promoted);
    expect(world.promoted?.shortfall?.reason).toBe("WritesLeftOut");
  });

  test("with acceptLoss lets a slow repair bring the slots to one moment", async () => {
    const { world } = await follow();
    world.source.batchMs = 40_000;
    world.emptySlot(1);
    world.promote({ acceptsLoss: true });
    await world.until(200_000, () => world.promoted);
    expect(world.promoted?.shortfall).toBeUndefined();
  });

  test("has a shortfall if its last plan leaves writes out", async () => {
    const { world } = await follow();
    world.source.leftOut = "slot 1 had no leader";
    world.promote({});
    await world.until(5000, () => world.promoted);
    expect(world.promoted?.shortfall).toEqual({
      reason: "WritesLeftOut",
      message: expect.stringContaining("no leader"),
    });
  });

  test("of slots that are apart needs the archive or acceptLoss", async () => {
    const { world } = await follow();
    await fallBack(world);
    world.promote({});
    await world.pass(40_000);
    expect(world.report).toMatchObject({ isFilled: true, reachedMs: undefined, promoted: undefined });
    expect(world.report?.problem).toEqual({ reason: "SlotsApart", message: expect.stringContaining("acceptLoss") });
    world.promote({ acceptsLoss: true });
    await world.until(5000, () => world.promoted);
    expect(world.promoted?.shortfall?.reason).toBe("SlotsApart");
  });

  test("of a table that was never filled needs the archive", async () => {
    const world = new StandbyWorld({ seed: 1, slotCount: 6 });
    world.start();
    await world.until(10_000, () => world.slot(0).state.applied);
    world.setStore("failing");
    world.promote({ acceptsLoss: true });
    await world.pass(40_000);
    expect(world.report).toMatchObject({ isFilled: false, problem: { reason: "NeverFilled" }, promoted: undefined });
    world.setStore("up");
    await world.until(10_000, () => world.promoted);
    expect(world.promoted?.shortfall).toBeUndefined();
  });

  test("keeps its moment and its shortfall if a successor finishes it with the archive", async () => {
    const { world, process } = await follow();
    world.setStore("failing");
    world.promote({});
    world.onCall = ({ method, slot }) => {
      if (method !== "seal" || slot !== 0) return;
      process.kill();
      world.onCall = () => {};
    };
    await world.until(30_000, () => process.state === "killed");
    const reachedMs = process.replicator.report.reachedMs;
    world.setStore("up");
    world.start();
    await world.until(10_000, () => world.promoted);
    expect(world.promoted).toMatchObject({ reachedMs, shortfall: { reason: "ArchiveUnreadable" } });
  });

  test.each([false, true])("names the request that it began to seal for (by a successor: %s)", async (isKilled) => {
    const { world, process } = await follow();
    const first = { timeMs: world.clock.wallMs() + 2000 };
    world.promote(first);
    world.onCall = ({ method, slot }) => {
      if (method !== "seal" || slot !== 0) return;
      world.onCall = () => {};
      world.promote({});
      if (!isKilled) return;
      process.kill();
      world.start();
    };
    await world.until(30_000, () => world.promoted);
    expect(world.promoted?.reachedMs).toBe(first.timeMs);
    expect(world.report?.promotionTag).toBe(tagOfPromotion(first));
  });

  test("succeeds without the store after a kill at each call of a cut, a repair and a promotion", async () => {
    const methods = new Set<string>();
    for (let killAt = 0, isKilled = true; isKilled; killAt++) {
      const { world, process } = await follow(2);
      let callCount = 0;
      world.onCall = ({ method }) => {
        if (callCount++ !== killAt) return;
        process.kill();
        methods.add(method);
      };
      await world.pass(1200);
      world.source.loseAfter(world.clock.wallMs() - 2500);
      world.promote({});
      await world.until(10_000, () => process.state !== "running");
      isKilled = process.state === "killed";
      world.setStore("failing");
      world.start();
      await world.until(25_000, () => world.promoted);
    }
    expect([...methods].sort()).toEqual([
      "apply",
      "confirm",
      "finish",
      "seal",
      "stage",
      "stageCopy",
      "status",
      "write",
    ]);
  });
});
