import { expect, test } from "vitest";
import { MAX_POSITIONS, PatternPositions } from "../../../../node/calls/multi-slot/pattern-positions.ts";
import { tableId } from "../../../../node/meta/ids.ts";

const [QUIET, BUSY] = [tableId(1), tableId(2)];
const POSITION = { slotIndex: 3, cursor: undefined, found: ["", "\xff\r\n"] };

test("a table with too many patterns evicts only its own oldest scan positions", () => {
  const positions = new PatternPositions();
  positions.save(QUIET, "0", POSITION);
  for (let i = 0; i < MAX_POSITIONS; i++) positions.save(BUSY, `${i}`, POSITION);
  positions.save(BUSY, "2", POSITION);
  expect(positions.find(BUSY, "0")).toBeUndefined();
  expect([positions.find(QUIET, "0"), positions.find(BUSY, "1")]).toEqual([POSITION, POSITION]);
});

test("a saved scan position limits the total size of the keys that it remembers", () => {
  const positions = new PatternPositions();
  positions.save(QUIET, "0", { ...POSITION, found: Array<string>(100).fill("k".repeat(10_000)) });
  expect(positions.find(QUIET, "0")?.found).toHaveLength(3);
});
