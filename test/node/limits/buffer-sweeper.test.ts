import { expect, test } from "vitest";
import { BufferSweeper } from "../../../node/limits/buffer-sweeper.ts";

test.each([
  ["pages", 256, 1024 * 1024, 4],
  ["tiny entries, by their number", 1024, 1024, 4],
  ["a trickle", 1, 100, 0],
])("twelve slices of %s", (_, count, sizeBytes, sweeps) => {
  let collected = 0;
  const sweeper = new BufferSweeper(() => collected++);
  for (let slice = 0; slice < 12; slice++) sweeper.note(count, sizeBytes);
  expect(collected).toBe(sweeps);
});
