import { expect, test } from "vitest";
import { WrittenSlots } from "../../../../node/clients/state/written-slots.ts";
import { tableId } from "../../../../node/meta/ids.ts";

const [ONE, TWO] = [tableId(1), tableId(2)];

test("WrittenSlots remembers a few slots of the last written table, and otherwise stands for all slots", () => {
  const written = new WrittenSlots();
  expect(written.of(ONE)).toBeUndefined();
  for (const slot of [3, 3, 5, 3]) written.note(ONE, slot);
  expect(written.of(ONE)).toEqual(new Set([3, 5]));
  expect(written.of(TWO)).toBeUndefined();
  written.note(TWO, 3);
  expect([written.of(ONE), written.of(TWO)]).toEqual([undefined, new Set([3])]);
  for (let slot = 0; slot < 1000; slot++) written.note(TWO, slot);
  expect(written.of(TWO)).toBeUndefined();
  written.note(TWO, 3);
  expect(written.of(TWO)).toBeUndefined();
  written.note(ONE, 7);
  expect(written.of(ONE)).toEqual(new Set([7]));
  written.noteAll(ONE);
  expect(written.of(ONE)).toBeUndefined();
});

test("WrittenSlots does not confuse slots that are 32 apart, even after a switch of table", () => {
  const written = new WrittenSlots();
  const slots = [0, 32, 64, 96, 31, 63, 95, 1, 33];
  for (const table of [ONE, TWO]) {
    for (const slot of [...slots, ...slots]) written.note(table, slot);
    expect(written.of(table)).toEqual(new Set(slots));
  }
});
