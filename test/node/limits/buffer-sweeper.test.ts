import { expect, test } from "vitest";
import { BufferSweeper } from "../../../node/limits/buffer-sweeper.ts";

test.each([
  ["pages", 256, 1024 * 1024, 4],
  ["tiny entries, by their number", 1024, 1024, 4],
  ["a trickle", 1, 100, 0],
])("twelve slices of %s", (_, count, sizeBytes, sweeps) => {
  let collected = 0;
  const sweeper = new BufferSweeper(() => collected++, expect.unreachable);
  for (let slice = 0; slice < 12; slice++) sweeper.note(count, sizeBytes);
  expect(collected).toBe(sweeps);
});

test("what only a full collection frees asks for one after each 32 MiB", () => {
  let collected = 0;
  const sweeper = new BufferSweeper(expect.unreachable, () => collected++);
  for (let count = 0; count < 80; count++) sweeper.noteAbandoned(1024 * 1024);
  expect(collected).toBe(2);
});
