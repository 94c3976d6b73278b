/** Simulates years of a cluster's internal TLS certificates. At every moment, each process must trust all the others. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import type { CertificateRole } from "../../../../../operator/resources/child-names.ts";
import { CertificateWorld } from "../../../../support/operator/certificate-world.ts";
import { budget } from "../../../../support/random-budget.ts";

const HOUR_MS = 3_600_000;
const DAY_HOURS = 24;
const ROLES: readonly CertificateRole[] = ["etcd", "manager", "node", "operator"];

/** Creates all certificates and loads them into every process at once, as when a cluster first starts. */
function settle(world: CertificateWorld): void {
  for (let i = 0; i < 3; i++) world.operate(10);
  for (const role of ROLES) world.read(role, true);
}

/** Returns a seeded generator of numbers in [0, 1). With it, fast-check needs to draw only a seed for years of steps. */
function dice(seed: number): () => number {
  let state = seed >>> 0;
  return () => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    return state / 2 ** 32;
  };
}

interface Habits {
  readonly seed: number;
  /** The longest time that the operator is down. */
  readonly downDays: number;
  /** The longest time until etcd restarts and so loads a changed set of CAs. */
  readonly etcdDays: number;
  readonly diesOften: boolean;
}

const habits = fc.record({
  seed: fc.nat(),
  downDays: fc.integer({ min: 0, max: 25 }),
  etcdDays: fc.integer({ min: 0, max: 60 }),
  diesOften: fc.boolean(),
});

/** Simulates `years` years in steps of twelve hours. `harm` is called at each step to inject faults. */
function live(
  { seed, downDays, etcdDays, diesOften }: Habits,
  years: number,
  harm: (world: CertificateWorld, roll: number) => void,
) {
  const world = new CertificateWorld();
  const roll = dice(seed);
  settle(world);
  let backMs = 0;
  let etcdMs = 0;
  const endMs = world.nowMs + years * 365 * DAY_HOURS * HOUR_MS;
  while (world.nowMs < endMs) {
    world.nowMs += 12 * HOUR_MS;
    // Mounted Secrets are updated within minutes, so every process has the files of the previous step by now.
    for (const role of ROLES) world.read(role, false);
    harm(world, roll());
    if (world.nowMs >= backMs) {
      let isDue = true;
      for (let pass = 0; pass < 8 && isDue; pass++) isDue = world.operate(diesOften ? Math.floor(roll() * 3) : 10);
      if (roll() < 0.02) backMs = world.nowMs + roll() * downDays * DAY_HOURS * HOUR_MS;
    }
    // Some processes already see the Secrets that were just written.
    for (const role of ROLES) if (roll() < 0.5) world.read(role, false);
    if (world.nowMs >= etcdMs) {
      world.read("etcd", true);
      etcdMs = world.nowMs + roll() * etcdDays * DAY_HOURS * HOUR_MS;
    }
    const distrust = world.findDistrust();
    if (distrust !== undefined) throw new Error(`${new Date(world.nowMs).toISOString()}: ${distrust}`);
  }
  return world;
}

test("certificates stay trusted over twenty simulated years of operator outages and crashes", async () => {
  await fc.assert(
    fc.property(habits, (each) => {
      const { taken } = live(each, 20, () => {});
      for (const step of ["stage", "switch", "drop"]) expect(taken.get(step)).toBeGreaterThanOrEqual(2);
      // Each of the four roles gets about six certificates a year, plus one for each CA rotation.
      expect(taken.get("issue")).toBeGreaterThan(4 * 20 * 5);
      expect(taken.get("issue")).toBeLessThan(4 * 20 * 9);
    }),
    { numRuns: budget(20) },
  );
});

test("certificates stay trusted even if the CA's Secret is occasionally lost", async () => {
  await fc.assert(
    fc.property(habits, (each) => {
      // A certificate may expire as soon as 30 days after the CA is lost.
      // So shorten the operator's outages and etcd's restart delays to stay below that.
      const { taken } = live(
        { ...each, downDays: each.downDays / 5, etcdDays: each.etcdDays / 12 },
        10,
        (world, roll) => {
          if (roll < 0.002) world.loseCa();
        },
      );
      expect(taken.get("create")).toBe(1);
      expect(taken.get("adopt") ?? 0).toBeGreaterThanOrEqual((taken.get("lost") ?? 0) - 1);
    }),
    { numRuns: budget(20) },
  );
});

test("the simulation's trust check detects certificates that expired while no operator ran", () => {
  const world = new CertificateWorld();
  settle(world);
  expect(world.findDistrust()).toBeUndefined();
  world.nowMs += 90 * DAY_HOURS * HOUR_MS;
  expect(world.findDistrust()).toMatch(/expired/);
});
