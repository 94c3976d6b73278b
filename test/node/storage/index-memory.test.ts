import { expect, test } from "vitest";
import { SystemClock } from "../../../node/base/clock.ts";
import { memoryBudget } from "../../../node/limits/memory.ts";
import { IndexMemory } from "../../../node/storage/index-memory.ts";

const rocks = { indexBytes: 40, memtableBytes: 0 };
const memory = { ...memoryBudget(2 ** 30, 0), rocks, cacheBytes: 200, bufferBytes: 300 };
const warned = (words: string) => expect.stringContaining(words);

test.each([
  ["within their own share leave the cache alone", 30, 30, 200, []],
  ["beyond it take the rest from the cache", 90, 90, 150, []],
  ["beyond half of the cache take from the buffers", 200, 200, 100, []],
  ["near their limit cause a warning", 240, 240, 100, [warned("outgrowing")]],
  ["beyond half of the buffers take more of the cache", 320, 320, 70, [warned("outgrowing")]],
  ["without filters return memory to the cache, and limit no reads", 120, 400, 120, [warned("Bloom filters")]],
  ["beyond their limit are not all kept", 500, 900, 50, ["fewer reads", warned("keep open"), "reopened"]],
])("indexes %s", async (_, presentBytes, fullBytes, cacheBytes, effects) => {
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
