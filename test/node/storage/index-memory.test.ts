import { expect, test } from "vitest";
import { SystemClock } from "../../../node/base/clock.ts";
import { IndexMemory } from "../../../node/storage/index-memory.ts";

test.each([
  ["within their own share leave the cache alone", 30, 200, []],
  ["beyond it take the rest from the cache", 90, 150, []],
  ["beyond half of the cache take from the buffers", 280, 100, []],
  ["beyond half of the buffers are not all kept", 500, 100, ["fewer reads", "warned", "reopened"]],
])("indexes %s", async (_, neededBytes, cacheBytes, effects) => {
  const seen = { cacheBytes: 0, effects: [] as string[] };
  const memory = new IndexMemory(
    { ownBytes: 40, cacheBytes: 200, bufferBytes: 300 },
    {
      clock: new SystemClock(),
      log: { warn: () => void seen.effects.push("warned") },
      indexUse: async () => ({ neededBytes, needsReopening: neededBytes > 290 }),
      limitCache: (cacheBytes) => void Object.assign(seen, { cacheBytes }),
      limitReads: (count) => void (count < 28 && seen.effects.push("fewer reads")),
      reopen: async () => void seen.effects.push("reopened"),
    },
  );
  await memory.start();
  await memory.stop();
  expect(seen).toEqual({ cacheBytes, effects });
});
