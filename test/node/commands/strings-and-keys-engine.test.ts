/** Compares string and key commands with `KeyModel`, on the real engine with a tiny cache, flushes and crashes. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { keyCommands } from "../../../node/commands/keys/keys.ts";
import { stringCommands } from "../../../node/commands/string/strings.ts";
import { hasRecordExpiry } from "../../../node/engine/format/record-format.ts";
import { EngineCommands } from "../../support/commands/engine-commands.ts";
import { KeyModel } from "../../support/commands/key-model.ts";
import { keyStep } from "../../support/commands/key-steps.ts";
import { budget } from "../../support/random-budget.ts";
import { EngineHarness, TINY_CACHE_BYTES } from "../../support/storage/engine-harness.ts";

const families = [...stringCommands, ...keyCommands];

/** Returns the number of records with an expiry twice: from the slot's counter, and from a scan. */
function countExpiring(harness: EngineHarness): Promise<[number, number]> {
  return harness.run((tx) => {
    let found = 0;
    tx.scanRecords(0, (_, value) => {
      if (hasRecordExpiry(value.buf, value.start)) found++;
      return true;
    });
    return [tx.expiringCount(), found];
  });
}

test("random string and key commands agree with a reference model across flushes and restarts", async () => {
  const options = { engine: { cacheBytes: TINY_CACHE_BYTES } };
  const between = fc.constantFrom("nothing", "nothing", "nothing", "flush", "restart");
  const run = fc.array(fc.tuple(keyStep, fc.integer({ min: 0, max: 300 }), between), { minLength: 1, maxLength: 40 });
  await fc.assert(
    fc.property(run, fc.boolean(), async (steps, isSlow) => {
      const commands = new EngineCommands(await EngineHarness.open(options), families);
      const model = new KeyModel();
      let nowMs = commands.harness.nowMs;
      for (const [{ call, expected }, passedMs, event] of steps) {
        if (isSlow) commands.harness.slowReads(1000);
        nowMs += passedMs;
        commands.harness.nowMs = model.nowMs = nowMs;
        const [name, ...args] = call;
        expect(await commands.call(String(name), ...args)).toEqual(expected(model));
        if (event !== "nothing") await commands.harness.engine.flusher.flushAll();
        if (event === "restart") commands.harness = await commands.harness.crash(options);
        const [counted, found] = await countExpiring(commands.harness);
        expect(counted).toBe(found);
      }
      commands.harness.nowMs = nowMs;
      expect(((await commands.call("KEYS", "*")) as string[]).toSorted()).toEqual(model.liveKeys().toSorted());
      expect(commands.harness.failures).toEqual([]);
      await commands.harness.close();
    }),
    { numRuns: budget(60) },
  );
});
