/** Compares random string and key commands with `KeyModel` in virtual time, both with and without cache misses. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { keyCommands } from "../../../node/commands/keys/keys.ts";
import { stringCommands } from "../../../node/commands/string/strings.ts";
import { KeyModel } from "../../support/commands/key-model.ts";
import { keyStep } from "../../support/commands/key-steps.ts";
import { CommandRunner } from "../../support/commands/run-command.ts";
import { budget } from "../../support/random-budget.ts";

/**
 * Counts the trees that have pages, and the stored records (expired or not) that refer to a tree.
 * The two counts are equal unless a tree was leaked or lost.
 */
function countTrees(runner: CommandRunner): { readonly stored: number; readonly described: number } {
  const trees = new Set([...runner.tx.pages.keys()].map((name) => name.split(":")[0]));
  const described = [...runner.tx.records.values()].filter((bytes) => ((bytes[0] as number) & 0x20) !== 0);
  return { stored: trees.size, described: described.length };
}

test("random string and key commands agree with a reference model, and leak no B+tree", async () => {
  const run = fc.array(fc.tuple(keyStep, fc.integer({ min: 0, max: 300 })), { minLength: 1, maxLength: 40 });
  await fc.assert(
    fc.property(run, (steps) => {
      const runner = new CommandRunner([...stringCommands, ...keyCommands]);
      const model = new KeyModel();
      for (const [{ call, expected }, passedMs] of steps) {
        runner.nowMs += passedMs;
        model.nowMs = runner.nowMs;
        const [name, ...args] = call;
        expect(runner.call(String(name), ...args)).toEqual(expected(model));
        const { stored, described } = countTrees(runner);
        expect(stored).toBe(described);
      }
      expect((runner.call("KEYS", "*") as string[]).toSorted()).toEqual(model.liveKeys().toSorted());
    }),
    { numRuns: budget(150) },
  );
});
