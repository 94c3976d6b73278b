import * as fc from "fast-check";
import { expect, test } from "vitest";
import type { UnevenKind } from "../../../../../node/meta/api/ranges-api.ts";
import {
  advanceUnevenness,
  CLEAR_AFTER_MS,
  EVEN,
  RAISE_AFTER_MS,
  UNEVEN_LIMITS,
} from "../../../../../operator/manager/insight/core/uneven-range.ts";
import { budget } from "../../../../support/random-budget.ts";

const STEP_MS = 5000;
const MIB = 2 ** 20;

/** Feeds the readings in order, and returns the slot that has a warning after each, or undefined for none. */
function play(kind: UnevenKind, readings: readonly (readonly number[])[]): (number | undefined)[] {
  let known = EVEN;
  return readings.map((figures, step) => {
    known = advanceUnevenness(known, { kind, figures: Float64Array.from(figures), nowMs: step * STEP_MS });
    return known.stage === "raised" ? known.slot : undefined;
  });
}

test.each<[string, UnevenKind, number[], number | undefined]>([
  ["one range four times the size of the other", "RangeTooLarge", [16 * MIB, 64 * MIB], 1],
  ["one range just under four times the other", "RangeTooLarge", [17 * MIB, 64 * MIB], undefined],
  ["a small table", "RangeTooLarge", [63 * MIB, 0, 0], undefined],
  ["two hot ranges among many", "RangeTooHot", [10, 900, 10, 1000, 10, 10, 10, 10], 3],
  ["an idle table", "RangeTooHot", [499, 0], undefined],
  ["a range that is colder than the others", "RangeTooHot", [9000, 9000, 0], undefined],
])(
  "a range is too large or hot only if it exceeds a minimum and dwarfs the other ranges: %s (%s, values %j, slot %s)",
  (_, kind, figures, slot) => {
    expect(play(kind, Array(20).fill(figures)).at(-1)).toBe(slot);
  },
);

test("RangeTooHot is raised only after RAISE_AFTER_MS above the threshold, and cleared only after CLEAR_AFTER_MS below it", async () => {
  const figures = fc.array(fc.constantFrom(0, 100, 260, 499, 500, 2000), { minLength: 3, maxLength: 3 });
  const phases = fc.array(fc.tuple(figures, fc.constantFrom(1, 3, 8, 125)), { maxLength: 10 });
  const { start, end } = UNEVEN_LIMITS.RangeTooHot;
  const exceeds = (all: readonly number[], slot: number, { ratio, least }: typeof start): boolean => {
    const others = all.filter((_, index) => index !== slot);
    return (all[slot] as number) >= Math.max(least, (ratio * others.reduce((a, b) => a + b)) / others.length);
  };
  const property = fc.property(phases, (all) => {
    const readings = all.flatMap(([one, steps]) => Array<number[]>(steps).fill(one));
    const warned = play("RangeTooHot", readings);
    const lastOf = (step: number, ms: number) => readings.slice(Math.max(0, step - ms / STEP_MS), step + 1);
    for (const [step, slot] of warned.entries()) {
      const before = warned[step - 1];
      if (before !== undefined) {
        const isCalm = lastOf(step, CLEAR_AFTER_MS).every((one) => !exceeds(one, before, end));
        expect(slot).toBe(isCalm ? undefined : before);
      } else if (slot !== undefined) {
        const excesses = lastOf(step, RAISE_AFTER_MS).filter((one) => exceeds(one, slot, start));
        expect(excesses).toHaveLength(RAISE_AFTER_MS / STEP_MS + 1);
      }
    }
  });
  await fc.assert(property, { numRuns: budget(100) });
});
