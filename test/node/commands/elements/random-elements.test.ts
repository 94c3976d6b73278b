import { expect, test, vi } from "vitest";
import { hashCommands } from "../../../../node/commands/hash/hashes.ts";
import { setCommands } from "../../../../node/commands/set/sets.ts";
import { sortedSetCommands } from "../../../../node/commands/zset/sorted-sets.ts";
import { InlineHash } from "../../../../node/datatypes/collections/hash-inline.ts";
import { InlineSet } from "../../../../node/datatypes/collections/set-inline.ts";
import { InlineZset } from "../../../../node/datatypes/zset/inline.ts";
import { CommandRunner } from "../../../support/commands/run-command.ts";

const MEMBERS = Array.from({ length: 100 }, (_, i) => `m${i}`);
const DRAWS = 1000;

test.each([
  { name: "SRANDMEMBER", inline: InlineSet, commands: setCommands, add: ["SADD", "k", ...MEMBERS] },
  {
    name: "HRANDFIELD",
    inline: InlineHash,
    commands: hashCommands,
    add: ["HSET", "k", ...MEMBERS.flatMap((member) => [member, "1"])],
  },
  {
    name: "ZRANDMEMBER",
    inline: InlineZset,
    commands: sortedSetCommands,
    add: ["ZADD", "k", ...MEMBERS.flatMap((member) => ["1", member])],
  },
])(
  "$name with a negative count does not rescan a small collection for each element that it returns",
  ({ name, inline, commands, add: [add, ...args] }) => {
    const runner = new CommandRunner(commands, { compareMisses: false });
    runner.call(add as string, ...args);
    const next = vi.spyOn(inline.prototype, "next");
    const drawn = runner.call(name, "k", -DRAWS);
    const steps = next.mock.calls.length;
    next.mockRestore();
    expect(steps).toBeLessThanOrEqual(DRAWS + MEMBERS.length);
    expect(drawn).toHaveLength(DRAWS);
    // The chance that 1,000 draws miss a given member is 1 in 20,000. The seed is fixed, so the test is not flaky.
    expect(new Set(drawn as string[])).toEqual(new Set(MEMBERS));
    expect(runner.call(name, "k", -(2 ** 20) - 1)).toEqual({ error: "ERR value is out of range" });
  },
);
