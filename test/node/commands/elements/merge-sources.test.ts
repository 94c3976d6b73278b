import { expect, test } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { openMergeSources } from "../../../../node/commands/elements/merge-sources.ts";
import type { DataContext } from "../../../../node/commands/table/command.ts";
import { sortedSetAlgebraCommands } from "../../../../node/commands/zset/sorted-set-algebra.ts";
import { sortedSetCommands } from "../../../../node/commands/zset/sorted-sets.ts";
import { MemberStream } from "../../../../node/datatypes/zset/member-stream.ts";
import { ReplyWriter } from "../../../../node/resp/reply.ts";
import { EngineCommands } from "../../../support/commands/engine-commands.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { EngineHarness } from "../../../support/storage/engine-harness.ts";

test("a union of many small sorted sets sorts its inputs in several steps, and gives the right result", async () => {
  const harness = await EngineHarness.open();
  const commands = new EngineCommands(harness, [...sortedSetCommands, ...sortedSetAlgebraCommands]);
  const keys = Array.from({ length: 40 }, (_, i) => `z${i}`);
  for (const [shift, key] of keys.entries()) {
    await commands.call("zadd", key, ...Array.from({ length: 250 }, (_, i) => [i, `member:${shift + i}`]).flat());
  }
  const stepCount = await harness.run((tx) => {
    const context = { argv: Argv.of("zunion", ...keys), reply: new ReplyWriter(testMemory), tx } as DataContext;
    return [...openMergeSources(context, { from: 1, to: 41 }, MemberStream.ofScored)].length;
  });
  expect(stepCount).toBeGreaterThanOrEqual(20);
  expect(await commands.call("zunionstore", "all", 40, ...keys)).toBe(289);
  expect(await commands.call("zintercard", 40, ...keys)).toBe(211);
});
