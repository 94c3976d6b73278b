/** Compares the grid of the slot map with a simple model that handles one slot at a time. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import type { SlotMap, SlotState } from "../../../console/api/views.ts";
import {
  buildGrid,
  columnOf,
  EMPTY,
  SHADES,
  shadeOf,
  slotsOfColumn,
  stepSlot,
  summarizeFigures,
  visibleRange,
} from "../../../console/page/core/slot-grid.ts";
import { budget } from "../../support/random-budget.ts";

const STATES: readonly SlotState[] = ["ok", "moving", "degraded", "offline"];
const slotArbitrary = fc.record({
  leader: fc.integer({ min: -1, max: 2 }),
  followers: fc.subarray([0, 1, 2]),
  state: fc.constantFrom(...STATES),
  bytes: fc.nat(1000),
});

function mapOf(slots: readonly { leader: number; followers: number[]; state: SlotState; bytes: number }[]): SlotMap {
  return {
    nodes: ["0", "1", "2", "idle"],
    leader: slots.map(({ leader }) => leader),
    followers: slots.map(({ followers }) => followers),
    state: slots.map(({ state }) => state),
    bytes: slots.map(({ bytes }) => bytes),
    opsPerSecond: [],
    lagEntries: [],
  };
}

test("where the slot grid groups slots, a cell shows their highest value and a column shows their worst state", async () => {
  const property = fc.property(
    fc.array(slotArbitrary, { minLength: 1, maxLength: 200, size: "max" }),
    fc.nat(),
    fc.nat(3),
    (slots, pick, zoom) => {
      const map = mapOf(slots);
      const slot = pick % slots.length;
      const grid = buildGrid(map, map.bytes, { slotCount: slots.length, maxColumns: 8, zoom, slot });
      expect(grid.states.length).toBeLessThanOrEqual(8);
      const chosen = slotsOfColumn(grid, columnOf(grid, slot));
      expect(chosen.first <= slot && slot < chosen.end).toBe(true);
      expect(slotsOfColumn(grid, grid.states.length - 1).end).toBe(grid.range.end);
      expect(grid.lanes.map(({ node }) => node)).not.toContain("idle");
      for (const [column, state] of grid.states.entries()) {
        const { first, end } = slotsOfColumn(grid, column);
        const inside = slots.slice(first, end);
        const highest = (some: typeof slots) => Math.max(EMPTY, ...some.map(({ bytes }) => bytes));
        expect(state).toBe(STATES.findLast((bad) => inside.some((one) => one.state === bad)));
        for (const lane of grid.lanes) {
          const node = Number(lane.node);
          expect(lane.leader[column]).toBe(highest(inside.filter(({ leader }) => leader === node)));
          expect(lane.follower[column]).toBe(highest(inside.filter(({ followers }) => followers.includes(node))));
        }
      }
    },
  );
  await fc.assert(property, { numRuns: budget(100) });
});

test("one large or offline slot among 16,384 is visible in the grid, and one zoom step shows it by itself", () => {
  const slots = Array.from({ length: 16_384 }, (_, slot) => ({
    leader: slot % 3,
    followers: [],
    state: slot === 9000 ? ("offline" as const) : ("ok" as const),
    bytes: slot === 5000 ? 900 : 10,
  }));
  const map = mapOf(slots);
  const viewport = { slotCount: 16_384, maxColumns: 128, zoom: 0, slot: 5000 };
  const grid = buildGrid(map, map.bytes, viewport);
  const shades = grid.lanes.flatMap(({ leader }) => leader.map((figure) => shadeOf(figure, grid.highest)));
  expect(shades.filter((shade) => shade > 0)).toEqual([SHADES - 1]);
  expect(grid.states.indexOf("offline")).toBe(columnOf(grid, 9000));
  expect(summarizeFigures(map.bytes ?? [], slotsOfColumn(grid, columnOf(grid, 5000)))).toEqual({
    total: 2170,
    highest: 900,
    slot: 5000,
  });
  expect(visibleRange({ ...viewport, zoom: 1 })).toEqual({ first: 4992, end: 5120 });
  expect(visibleRange({ ...viewport, zoom: 9 })).toEqual({ first: 4992, end: 5120 });
});

test.each([
  ["ArrowRight", 100, 228],
  ["ArrowLeft", 100, 0],
  ["PageUp", 16_000, 16_383],
  ["Home", 100, 0],
  ["End", 100, 16_383],
  ["Tab", 100, null],
])("the key %s moves the selection from slot %i to %s", (key, slot, next) => {
  expect(stepSlot(key, slot, { slotCount: 16_384, slotsPerColumn: 128 })).toBe(next);
});
