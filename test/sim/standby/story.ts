/**
 * One seed of the standby simulation: faults of every kind, a promotion at a random time, and then no faults until it completes.
 */

import { present } from "../../../node/base/assert.ts";
import type { Promotion } from "../../../node/meta/api/standby-api.ts";
import type { StoreState } from "./model-source.ts";
import { StandbyWorld } from "./world.ts";

const OUTAGES: readonly StoreState[] = ["failing", "hanging", "deaf", "damaged"];
/**
 * The time limit for the promotion after the last fault.
 * It allows for a displaced replicator's wait before it takes over again, and for the user's edits of `promote`.
 */
const CALM_MS = 180_000;

/** @throws at the first violation, or if the promotion does not finish in time. */
export async function runStory(seed: number): Promise<StandbyWorld> {
  const world = new StandbyWorld({ seed, slotCount: present([1, 2, 3, 3, 5][seed % 5], "a slot count") });
  const { random, source } = world;
  const pick = <T>(items: readonly T[]): T => present(items[random.nextBelow(items.length)], "an item");
  // Half of the seeds use only faults that must lose no data, so that the checker excuses nothing in those seeds.
  const isLossy = random.nextBelow(2) === 0;
  let isStoreLost = false;
  const faults = listFaults(world, isLossy);
  const disturb = async (timeMs: number): Promise<void> => {
    const endMs = world.clock.monotonicMs() + timeMs;
    while (world.clock.monotonicMs() < endMs && world.promoted === undefined) {
      await world.pass(random.nextBelow(3000));
      if (!isStoreLost && random.nextBelow(5) === 0) world.setStore(source.store === "up" ? pick(OUTAGES) : "up");
      else if (!isStoreLost && random.nextBelow(2) === 0) world.setStore("up");
      if (world.promoted === undefined) pick(faults)();
    }
  };

  world.spec = { ...world.spec, delaySeconds: pick([0, 0, 4]) };
  await world.pass(3000);
  for (const slot of world.slots.keys()) if (random.nextBelow(2) === 0) source.cutLog(slot);
  await world.pass(1000);
  world.start();
  world.lossRate = pick([0, 0.003]);
  const callFaultRate = pick([0, 0.005, 0.02]);
  world.onCall = ({ process, slot }) => {
    if (random.nextFloat() >= callFaultRate) return;
    if (random.nextBelow(2) === 0) world.clock.after(random.nextBelow(40), () => world.failOver(slot));
    else if (process.state === "running") {
      process.kill();
      world.clock.after(random.nextBelow(2000), () => world.start());
    }
  };
  await disturb(random.nextBelow(45_000));

  world.isSourceUp = random.nextBelow(2) === 0;
  isStoreLost = random.nextBelow(2) === 0;
  if (isStoreLost) world.setStore(pick(OUTAGES));
  const timeMs = source.archivedMs + random.nextBelow(6000) - 3000;
  source.backups.set("switch", timeMs);
  world.promote(pick<Promotion>([{}, {}, {}, { timeMs }, { backup: "switch" }]));
  await disturb(random.nextBelow(25_000));

  world.onCall = () => {};
  world.lossRate = 0;
  world.isManagerUp = true;
  for (const slot of world.slots) Object.assign(slot, { follower: "live", refusal: undefined });
  if (!isStoreLost) world.setStore("up");
  await world.until(CALM_MS, () => world.promoted ?? followAdvice(world));
  await world.until(10_000, () => world.running.length === 0);
  return world;
}

function listFaults(world: StandbyWorld, isLossy: boolean): (() => unknown)[] {
  const { random, source } = world;
  const anySlot = (): number => random.nextBelow(world.slots.length);
  const forAWhile = (target: object, change: object, restore: object): void => {
    Object.assign(target, change);
    world.clock.after(random.nextBelow(8000), () => Object.assign(target, restore));
  };
  const harmless = [
    () => world.failOver(anySlot()),
    () => world.failOver(anySlot()),
    () => world.running.length < 2 && world.start(),
    () => world.running.length > 1 && world.running[random.nextBelow(2)]?.kill(),
    () => forAWhile(world, { isManagerUp: false }, { isManagerUp: true }),
    () => forAWhile(world.slot(anySlot()), { refusal: "NoRoom" }, { refusal: undefined }),
    () => source.cutLog(anySlot()),
    () => world.spec.promote ?? (random.nextBelow(2) === 0 && source.loseAfter(world.clock.wallMs() - 3000)),
  ];
  const lossy = [
    () => forAWhile(world.slot(anySlot()), { follower: "stuck" }, { follower: "live" }),
    () => forAWhile(world.slot(anySlot()), { follower: "down" }, { follower: "live" }),
    () => world.emptySlot(anySlot()),
  ];
  return isLossy ? [...harmless, ...lossy] : harmless;
}

/** Applies the remedy for the problem that the replicator reports, as a user would. */
function followAdvice(world: StandbyWorld): undefined {
  const reason = world.report?.problem?.reason;
  const { timeMs, backup, acceptsLoss } = world.spec.promote ?? {};
  const isBlocked = reason === "PromotionPassed" || reason === "WaitingForArchive" || reason === "ArchiveUnreadable";
  // A standby that has never found its source has no slots yet, so the only remedy is to bring the object store back.
  const lacksSource = reason === "ArchiveUnreadable" && !world.isSourceKnown;
  if (reason === "NeverFilled" || lacksSource) world.setStore("up");
  else if (reason === "SlotsApart" && !acceptsLoss) world.promote({ acceptsLoss: true });
  else if (isBlocked && (timeMs ?? backup) !== undefined) world.promote({});
  return undefined;
}
