import { expect, test } from "vitest";
import { History, timeOf } from "../../../backup/changes/core/history.ts";

const FLUSH = { effect: "flush", command: "flushall", databases: [] } as const;

function collect(...parts: readonly (readonly [slot: number, timeMs: number])[]): History {
  const history = new History(10);
  for (const [index, [slot, timeMs]] of parts.entries()) history.add({ slot, term: 1, index, timeMs }, FLUSH);
  return history;
}

test("a second flush is told from the first, also if it begins in a slot that was empty before", () => {
  const history = collect([0, 100], [1, 130], [2, 900], [0, 910], [3, 5000]);
  expect(history.items.map((item) => [timeOf(item), item.parts.length])).toEqual([
    [100, 2],
    [900, 2],
    [5000, 1],
  ]);
});

test("a rewind marks only its slot's later entries of old terms", () => {
  const history = collect([0, 100], [1, 100], [1, 9000]);
  history.add({ slot: 1, term: 2, index: 2, timeMs: 20_000 }, FLUSH);
  history.rewind(1, { afterIndex: 1, untilTerm: 1 });
  expect(history.items.map(({ parts }) => parts.map(({ isLost }) => isLost))).toEqual([
    [false, false],
    [true],
    [false],
  ]);
});
