/** Tests the fixes to JSON writes in feature level 5. A log entry of level 4 must have the same effect as in release 0.4.0. */

import { describe, expect, test } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { jsonMsetEffects } from "../../../../node/commands/json/json-set.ts";
import { dataCommands } from "../../../../node/commands/registry.ts";
import type { Trial } from "../../../../node/commands/table/command.ts";
import { ReplyWriter } from "../../../../node/resp/reply.ts";
import { CommandRunner } from "../../../support/commands/run-command.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";
import { ONE_SLOT } from "../../../support/storage/test-log.ts";
import { callOf } from "../../../support/storage/test-run.ts";

const error = (part: string) => ({ error: expect.stringContaining(part) });
const nested = (depth: number) => "[".repeat(depth) + "]".repeat(depth);
const BAD_PATH = error("path");
const OVERFLOW = error("numeric overflow");
const TOO_DEEP = error("at most 128 levels");
const TASKS = '[{"done":true},{"done":false},{}]';
const TWO_DEPTHS = '{"x":0,"in":{"x":0}}';

/** A command's expected reply, and the resulting document if the command changes it. */
type Outcome = readonly [reply: unknown, after?: string];
type Case = readonly [before: string, command: readonly string[], atLevel4: Outcome, atLevel5: Outcome];

const CASES: readonly Case[] = [
  [TASKS, ["DEL", "$[?(@.done!=true)]"], [1, '[{"done":true},{}]'], [2, '[{"done":true}]']],
  [TASKS, ["SET", "$[?true!=@.done]", "0"], ["OK", '[{"done":true},0,{}]'], ["OK", '[{"done":true},0,0]']],
  [TASKS, ["GET", "$[?@.done!=true]"], ['[{"done":false}]'], ['[{"done":false},{}]']],
  ['{"a":{"b":[1]}}', ["SET", "$ .a ['b'] [0]", "2"], [BAD_PATH], ["OK", '{"a":{"b":[2]}}']],
  ['{"a":{"b":1},"c":1}', ["DEL", "a . b"], [BAD_PATH], [1, '{"a":{},"c":1}']],
  ["[[9007199254740993],0]", ["DEL", "$[?@.max()==9007199254740992]"], [0], [1, "[0]"]],
  [
    '{"n":9223372036854775808}',
    ["NUMINCRBY", "n", "1"],
    ["9.223372036854776e18"],
    ["9223372036854775809", '{"n":9223372036854775809}'],
  ],
  [
    "[5]",
    ["NUMINCRBY", "[0]", "9223372036854775808"],
    ["9.223372036854776e18", "[9.223372036854776e18]"],
    ["9223372036854775813", "[9223372036854775813]"],
  ],
  ["[4294967296]", ["NUMMULTBY", "[0]", "2147483648"], [OVERFLOW], ["9223372036854775808", "[9223372036854775808]"]],
  ['{"n":4294967296}', ["NUMMULTBY", "n", "2147483648"], [OVERFLOW], [OVERFLOW]],
  ["[18446744073709551615]", ["NUMINCRBY", "[0]", "1"], ["1.8446744073709552e19"], [OVERFLOW]],
  [
    "9223372036854775808",
    ["NUMMULTBY", ".", "4"],
    ["3.6893488147419103e19", "3.6893488147419103e19"],
    ["3.6893488147419103e19", "3.6893488147419103e19"],
  ],
  ["0", ["SET", "$", "[1.1,4096]", "FPHA", "FP16"], ["OK", "[1.0996094,4096.0]"], ["OK", "[1.1,4096.0]"]],
  ["0", ["SET", "$", "[1.1,4096]", "FPHA", "BF16"], ["OK", "[1.1015625,4096.0]"], ["OK", "[1.1,4096.0]"]],
  ["{}", ["MSET", "$.a.b", "1", "k", "$.c", "2"], [error("'$.a.b' does not exist")], [null, '{"c":2}']],
  ['{"a":[1]}', ["MSET", "$.a", "[]", "k", "$.a[0]", "2"], [error("out of bounds")], [null, '{"a":[]}']],
  [TWO_DEPTHS, ["SET", "$..x", nested(127)], [TOO_DEEP], [null, `{"x":${nested(127)},"in":{"x":0}}`]],
  [TWO_DEPTHS, ["MERGE", "$..x", nested(127)], [TOO_DEEP], [null, `{"x":${nested(127)},"in":{"x":0}}`]],
  [TWO_DEPTHS, ["MERGE", "$.new", nested(128)], [TOO_DEEP], [null]],
  ["[1,2]", ["ARRPOP", "FORMAT", "STRINGS"], [error("syntax error")], [error("not supported on RESP2")]],
  ['{"format":[1,2]}', ["ARRPOP", "format", "0"], ["1", '{"format":[2]}'], ["1", '{"format":[2]}']],
];

function start(document: string, level: number): CommandRunner {
  const runner = new CommandRunner(dataCommands);
  runner.level = level;
  runner.call("JSON.SET", "k", "$", document);
  return runner;
}

describe.each([4, 5])("at feature level %i", (level) => {
  test.each(CASES)(
    "a JSON command gives the reply and the document that this level specifies (case %#)",
    (before, [name, ...args], atLevel4, atLevel5) => {
      const runner = start(before, level);
      const [reply, after = before] = level === 4 ? atLevel4 : atLevel5;
      expect([runner.call(`JSON.${name}`, "k", ...args), runner.call("JSON.GET", "k")]).toEqual([reply, after]);
    },
  );
});

test("a binlog replay executes JSON.ARRPOP with FORMAT EXPAND, although a RESP2 client would be refused", () => {
  const runner = start("[1,2]", 5);
  const argv = Argv.of("JSON.ARRPOP", "k", "FORMAT", "EXPAND", "$");
  const context = {
    argv,
    reply: new ReplyWriter(testMemory, { isLimited: false }),
    tx: runner.tx,
    stamp: { level: 5 },
  };
  runner.tx.runToEnd(() => runner.command("json.arrpop").execute(context));
  runner.tx.runToEnd(() => runner.command("json.get").execute({ ...context, argv: Argv.of("JSON.GET", "k") }));
  expect(context.reply.buf.toString("latin1", 0, context.reply.length)).toBe("*1\r\n:2\r\n$3\r\n[1]\r\n");
});

test("a JSON.ARRPOP that was refused in a RESP2 transaction pops nothing in a binlog replay", async () => {
  const open = (disk: TestDisk) => new TestDataPlane(disk, { level: () => 5 }).lead(1);
  const node = await open(new TestDisk());
  await node.run(0, "JSON.GET", "k");
  const batch = [callOf(["JSON.SET", "k", "$", "[1,2]"]), callOf(["JSON.ARRPOP", "k", "FORMAT", "EXPAND", "$"])];
  expect(node.replica(0).shard.executeAll({ steps: batch, table: ONE_SLOT }, new ReplyWriter(testMemory))).toBe("done");
  await node.endTurn();
  const before = await node.run(0, "JSON.GET", "k");
  expect(before).toContain("[1,2]");
  const restarted = await open(await node.die());
  expect(await restarted.run(0, "JSON.GET", "k")).toBe(before);
});

test("JSON.MSET over several slots logs the triples of one key together", () => {
  const argv = Argv.of(..."JSON.MSET a $.l [] b $ 1 a $.l[0] 2".split(" "));
  const effects = jsonMsetEffects({ argv } as Trial) ?? [];
  expect(effects.map((effect) => Array.from({ length: effect.count }, (_, i) => effect.text(i)).join(" "))).toEqual([
    "JSON.MSET a $.l [] a $.l[0] 2",
    "JSON.SET b $ 1",
  ]);
});
