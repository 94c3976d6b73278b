import { expect, test } from "vitest";
import { SystemClock } from "../../../node/base/clock.ts";
import { memoryBudget } from "../../../node/limits/memory.ts";
import { IndexMemory } from "../../../node/storage/index-memory.ts";

const memory = { ...memoryBudget(2 ** 30, 0), indexBytes: 40, cacheBytes: 200, bufferBytes: 300 };
const warned = (words: string) => expect.stringContaining(words);

test.each([
  ["that fit their share of memory do not shrink the cache", 30, 30, 200, []],
  ["that exceed their share of memory take the rest from the cache", 90, 90, 150, []],
  ["that need more than half of the cache take memory from the buffers", 200, 200, 100, []],
  ["near their memory limit cause a warning", 240, 240, 100, [warned("outgrowing")]],
  ["that also need more than half of the buffers shrink the cache further", 320, 320, 70, [warned("outgrowing")]],
  ["without Bloom filters return memory to the cache", 120, 400, 120, [warned("Bloom filters")]],
  [
    "above their memory limit make the database reopen with fewer open files",
    500,
    900,
    50,
    ["fewer reads", warned("keep open"), "reopened"],
  ],
])("SST indexes %s", async (_, presentBytes, fullBytes, cacheBytes, effects) => {
  const seen = { cacheBytes: 0, effects: [] as string[] };
  const use = { presentBytes, fullBytes, hasFilters: presentBytes === fullBytes, needsReopening: presentBytes > 340 };
  const indexes = new IndexMemory(
    { memory, chosenCacheBytes: 0, ioThreads: 0 },
    {
      clock: new SystemClock(),
      log: { warn: (_: unknown, message?: string) => void seen.effects.push(`${message}`) },
      indexUse: async () => use,
      limitCache: (cacheBytes) => void Object.assign(seen, { cacheBytes }),
      limitReads: (count) => void (count < 28 && seen.effects.push("fewer reads")),
      reopen: async () => void seen.effects.push("reopened"),
    },
  );
  await indexes.start();
  await indexes.stop();
  expect(seen).toEqual({ cacheBytes, effects });
  expect(indexes.report).toMatchObject({ neededBytes: fullBytes, limitBytes: 340 });
});
