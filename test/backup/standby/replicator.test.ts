/** Tests the replicator against the simulation's models, in virtual time. The simulation's checker verifies every step. */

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

/** Leaves the standby's slots at different cuts: the follower of slot 1 misses some cuts, and then becomes the leader. */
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

describe("a replicator", () => {
  test("keeps up with the source while the managers are down and a follower is stuck", async () => {
    const { world, process } = await follow();
    world.isManagerUp = false;
    world.slot(0).follower = "stuck";
    for (let second = 0; second < 20; second++) {
      await world.pass(1000);
      expect(world.clock.wallMs() - (process.replicator.report.reachedMs ?? 0)).toBeLessThan(6000);
    }
  });

  test("reports isSourceReadOnly for as long as the source is read-only", async () => {
    const { world } = await follow();
    world.source.isReadOnly = true;
    await world.until(65_000, () => world.report?.isSourceReadOnly);
    world.source.isReadOnly = false;
    await world.pass(65_000);
    expect(world.report?.isSourceReadOnly).toBeUndefined();
  });

  test("checks whether it can promote to a given moment, and applies no later writes during that check", async () => {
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

  test("stays behind the source by delaySeconds", async () => {
    const { world } = await follow();
    world.spec = { ...world.spec, delaySeconds: 10 };
    await world.pass(20_000);
    expect(lagMs(world)).toBeGreaterThanOrEqual(10_000);
    expect(lagMs(world)).toBeLessThan(13_000);
  });

  test("handles 1,024 slots, and sends each cut only to the slots that changed", async () => {
    const { world } = await follow(1024);
    const counts = { status: 0, other: 0 };
    world.onCall = ({ method }) => counts[method === "status" ? "status" : "other"]++;
    await world.pass(4000);
    expect(counts.other).toBeLessThan(200);
    expect(counts.status).toBeLessThan(1024 + 200);
    world.promote({});
    await world.until(10_000, () => world.promoted);
  });

  test("resumes the initial copy after a restart, and skips the slots that are done", async () => {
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
    "can promote while it recopies slots after a gap, and repeats only the copy of a slot that fails over (slot %i)",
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
    "does not erase staged entries that a new leader still has to apply, if a failover interrupts the call: %s",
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

  test("detects a slot that has lost its data while the object store hangs, and copies it once the store is back", async () => {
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
  ] as const)("reports a node's refusal, with a remedy, for as long as it lasts: %s", async (refusal, remedy) => {
    const { world } = await follow();
    world.slot(1).refusal = refusal;
    await world.until(10_000, () => reasonOf(world) === refusal);
    expect(world.report?.problem?.message).toMatch(remedy);
    world.slot(1).refusal = undefined;
    await world.until(20_000, () => reasonOf(world) === undefined && lagMs(world) < 5000);
  });

  test("stops when its signal aborts, even if a request to the store ignores the signal", async () => {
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

describe("two replicators for one standby", () => {
  test("the newer replicator does the work, and the older one takes over only after the newer one dies", async () => {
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

  test("one of them finishes a slow initial copy, even while the managers are down", async () => {
    const world = new StandbyWorld({ seed: 1, slotCount: 1 });
    world.source.batchMs = 50_000;
    const processes = [world.start(), world.start()];
    await world.pass(5000);
    world.isManagerUp = false;
    await world.until(900_000, () => processes.some(({ replicator }) => replicator.report.isFilled));
  });
});

describe("a promotion", () => {
  test("takes less than 5 s, and includes every archived write", async () => {
    const { world, process } = await follow();
    const { archivedMs } = world.source;
    world.promote({});
    await world.until(5000, () => process.state === "ended");
    expect(world.promoted?.shortfall).toBeUndefined();
    expect(world.promoted?.reachedMs).toBeGreaterThanOrEqual(archivedMs);
  });

  test.each(["failing", "hanging", "deaf", "damaged"] as const)(
    "stops waiting for the store after 15 s and reports a shortfall, if the store is %s",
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

  test("takes less than 5 s if the store has already been unreachable for a minute", async () => {
    const { world } = await follow();
    world.setStore("hanging");
    await world.pass(60_000);
    world.promote({});
    await world.until(5000, () => world.promoted);
  });

  test("waits for a slow slot copy as long as the store answers", async () => {
    const { world } = await follow();
    world.source.batchMs = 40_000;
    world.source.loseAfter(world.clock.wallMs() - 3000);
    world.promote({});
    await world.until(200_000, () => world.promoted);
    expect(world.source.counts.LostWrites).toBeGreaterThan(0);
    expect(world.promoted?.shortfall).toBeUndefined();
  });

  test.each([6000, 12_000])(
    "applies the whole archive to a delayed standby, even if each request to the store takes %i ms",
    async (latencyMs) => {
      const { world } = await follow();
      world.spec = { ...world.spec, delaySeconds: 60 };
      await world.pass(30_000);
      world.source.latencyMs = latencyMs;
      world.isSourceUp = false;
      world.promote({});
      await world.until(600_000, () => world.promoted);
      expect(world.promoted).toEqual({ reachedMs: world.source.archivedMs });
    },
  );

  test.each([
    ["a backup that does not exist", { backup: "mistyped" }, "WaitingForArchive"],
    ["a time that the standby is already past", { timeMs: 1 }, "PromotionPassed"],
  ])("does not happen, and the standby keeps following, if its target is %s", async (_, promotion, reason) => {
    const { world } = await follow();
    world.promote(promotion);
    await world.pass(300_000);
    expect([reasonOf(world), world.promoted]).toEqual([reason, undefined]);
    expect(lagMs(world)).toBeLessThan(65_000);
  });

  test("to a given time waits through an outage of the store, and is refused if the standby is already past that time", async () => {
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

  test("with acceptLoss stops waiting for a stuck follower, and reports no shortfall", async () => {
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
    "needs acceptLoss to leave out writes that a node refuses with %s",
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

  test("with acceptLoss waits 15 s for a slot that is being recopied, and then reports WritesLeftOut", async () => {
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

  test("with acceptLoss still waits for the slow copy of a slot that has lost all its data", async () => {
    const { world } = await follow();
    world.source.batchMs = 40_000;
    world.emptySlot(1);
    world.promote({ acceptsLoss: true });
    await world.until(200_000, () => world.promoted);
    expect(world.promoted?.shortfall).toBeUndefined();
  });

  test("reports the shortfall WritesLeftOut if the final cut omits archived writes", async () => {
    const { world } = await follow();
    world.source.leftOut = "slot 1 had no leader";
    world.promote({});
    await world.until(5000, () => world.promoted);
    expect(world.promoted?.shortfall).toEqual({
      reason: "WritesLeftOut",
      message: expect.stringContaining("no leader"),
    });
  });

  test("needs acceptLoss if the slots are at different moments and the archive is unreadable", async () => {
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

  test("waits for the archive if the initial copy is incomplete, even with acceptLoss", async () => {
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

  test("keeps its moment and its shortfall if the replicator restarts while sealing, although the store is back by then", async () => {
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

  test.each([false, true])(
    "completes the original request if the request changes after sealing has begun (replicator restarted: %s)",
    async (isKilled) => {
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
    },
  );

  test("completes without the store after a restart, at whichever call to a node the replicator was killed", async () => {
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
