import { expect, test } from "vitest";
import { History, timeOf } from "../../../backup/changes/core/history.ts";

const FLUSH = { effect: "flush", command: "flushall", databases: [] } as const;

function collect(...parts: readonly (readonly [slot: number, timeMs: number])[]): History {
  const history = new History(10);
  for (const [index, [slot, timeMs]] of parts.entries()) history.add({ slot, term: 1, index, timeMs }, FLUSH);
  return history;
}

test("the history lists two flushes separately, even if the second starts in a slot that the first did not touch", () => {
  const history = collect([0, 100], [1, 130], [2, 900], [0, 910], [3, 5000]);
  expect(history.items.map((item) => [timeOf(item), item.parts.length])).toEqual([
    [100, 2],
    [900, 2],
    [5000, 1],
  ]);
});

test("after a failover, the history marks as lost only that slot's old-term entries past the rewind index", () => {
  const history = collect([0, 100], [1, 100], [1, 9000]);
  history.add({ slot: 1, term: 2, index: 2, timeMs: 20_000 }, FLUSH);
  history.rewind(1, { afterIndex: 1, untilTerm: 1 });
  expect(history.items.map(({ parts }) => parts.map(({ isLost }) => isLost))).toEqual([
    [false, false],
    [true],
    [false],
  ]);
});
