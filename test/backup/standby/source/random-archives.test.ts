/** Tests a standby on random archive histories. Each cut that it applies must equal a restore to the same moment. */

import { expect, test } from "vitest";
import { findCoveringLog, findMoment } from "../../../../backup/archive/moments.ts";
import type { Goal } from "../../../../backup/standby/ports.ts";
import { present } from "../../../../node/base/assert.ts";
import { Prng } from "../../../../node/base/prng.ts";
import { ArchiverWorld } from "../../../support/backup/archiver-world.ts";
import { drawSome, ModelArchive } from "../../../support/backup/model-archive.ts";
import { seeds } from "../../../support/random-budget.ts";
import { NOW, PlanTaker, restoredPositions } from "../../../support/standby/plan-taker.ts";

/**
 * Seeds that produce rare cases:
 * - A gap that only one archiver has.
 * - A failover that appears in the archive for one slot before the others.
 * - Entries that a failover has undone, and that are archived late.
 */
const RARE_SEEDS = [90, 110, 151];

test.each([...seeds({ first: 1, count: 7 }), ...RARE_SEEDS])(
  "each cut of a standby has the same log positions as a restore to that time (seed %i)",
  async (seed) => {
    const random = new Prng(seed);
    const slots = Array.from({ length: 1 + (seed % 4) }, (_, slot) => slot);
    const model = new ModelArchive({ slots: slots.length });
    const { store, folder } = model;
    const clock = { wallMs: () => model.nowMs, monotonicMs: () => model.nowMs, after: () => ({ cancel() {} }) };
    store.clock = clock;
    let delayMs = seed % 3 === 0 ? 20_000 : 0;
    const goal: Goal = { kind: "follow", delayMs };
    const standby = new PlanTaker(store, clock);
    const lostSlots = new Set<number>();
    standby.onCut = async ({ timeMs, steps }) => {
      expect(timeMs).toBeLessThanOrEqual(model.nowMs - delayMs);
      const logKey = present(await findCoveringLog(store, { folder, timeMs }), "a log object of the cut").key;
      expect(standby.standing.positions).toEqual(await restoredPositions(store, { folder, timeMs, logKey }));
      for (const { slot, copy } of steps) if (copy?.cause === "LostWrites") expect(lostSlots).toContain(slot);
    };
    await model.catchUp(model.first);

    for (let step = 0; step < 150; step++) {
      const archiver = present(model.archivers[random.nextBelow(model.archivers.length)], "an archiver");
      const slot = random.nextBelow(slots.length);
      const draw = random.nextBelow(100);
      if (draw < 14) model.write(slot, "SET k v");
      else if (draw < 17) model.write(slot);
      else if (draw < 27) model.writeGroup(drawSome(random, slots, 2 + random.nextBelow(2)), "SET k v");
      else if (draw < 40) model.fetch(archiver, slot, 1 + random.nextBelow(4));
      else if (draw < 47) await model.seal(archiver);
      else if (draw < 59) await model.catchUp(archiver);
      else if (draw < 63) {
        // The slots fail over together, and lose whole transactions.
        const keptMs = drawSome(random, model.timesOf(slot).slice(-4), 1)[0] ?? 0;
        for (const one of slots) {
          const lostCount = model.timesOf(one).filter((timeMs) => timeMs > keptMs).length;
          if (lostCount > 0) lostSlots.add(one);
          model.failOver(one, lostCount);
        }
      } else if (draw < 65) model.beginCopy(archiver, slot);
      else if (draw < 68) await model.finishCopies(archiver);
      else if (draw < 69) model.loseLog(archiver, slot);
      else if (draw < 72) await model.startArchiver(random.nextBelow(2));
      else if (draw < 79) model.nowMs += 1000 * random.nextBelow(15);
      else if (draw < 81) standby.restart();
      else if (draw < 84) {
        // Simulate a failover in the standby.
        // Either one slot falls back to the previous cut, or the standby's time and all other slots do.
        const [earlier, last] = standby.cuts.slice(-2);
        if (earlier === undefined || last === undefined) continue;
        const [most, one] = random.nextBelow(2) === 0 ? [earlier, last] : [last, earlier];
        standby.standing = { timeMs: most.timeMs, positions: most.positions.with(slot, one.positions[slot]) };
      } else await standby.step(goal);
    }

    for (let round = 0; round < 3; round++) {
      model.nowMs += 30_000;
      for (const archiver of model.archivers) await model.catchUp(archiver);
      await standby.settle(goal);
    }
    delayMs = 0;
    expect(await standby.settle({ kind: "promote" })).toEqual({ kind: "reached" });
    const ends = slots.map((slot) => model.positionsOf(slot).at(-1) ?? { term: 0, index: 0, crc: 0 });
    expect(standby.standing.positions).toEqual(ends);
    expect(standby.standing.timeMs).toBeGreaterThanOrEqual((await findMoment(store, { table: "orders" })).timeMs);
  },
);

test.each(seeds({ first: 1, count: 2 }))(
  "a standby follows real archivers through failovers and restarts (seed %i)",
  async (seed) => {
    const random = new Prng(seed);
    const world = await ArchiverWorld.create(seed);
    const standby = new PlanTaker(world.store, world.clock);
    standby.onCut = async ({ timeMs }) =>
      expect(standby.standing.positions).toEqual((await world.restore(timeMs)).positions);
    const catchUp = async (): Promise<void> => {
      await world.archived();
      while ((await standby.settle(NOW)).kind !== "reached") await world.clock.advanceAsync(1000);
      expect(standby.standing.positions).toEqual((await world.current()).positions);
    };
    let archiver = world.startArchiver();
    await world.write();
    await catchUp();
    for (const event of drawSome(random, ["lose", "fail over", "kill", "write"], 4)) {
      standby.copies = [];
      await world.write(1 + random.nextBelow(4));
      if (event === "lose") {
        await world.write(2, { isReplicated: false });
        await catchUp();
      }
      if (event === "lose" || event === "fail over") await world.failOver((world.leader + 1) % 3);
      if (event === "kill") {
        archiver.kill();
        await world.write();
        archiver = world.startArchiver();
      }
      await catchUp();
      expect(standby.copies).toEqual(event === "lose" ? ["0 LostWrites", "1 LostWrites"] : []);
    }
    await archiver.stop();
  },
);
