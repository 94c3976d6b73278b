/** The replies and effects of the JSON commands that inspect and edit values, in both path dialects and both protocols. */

import { describe, expect, test } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { jsonHelpCommands } from "../../../../node/clients/commands/json-help.ts";
import { dataCommands } from "../../../../node/commands/registry.ts";
import { MAX_DOCUMENT_BYTES } from "../../../../node/datatypes/json/limits.ts";
import { ReplyWriter } from "../../../../node/resp/reply.ts";
import { CommandRunner } from "../../../support/commands/run-command.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";

const error = (part: string) => ({ error: expect.stringContaining(part) });
const NO_KEY = error("key that doesn't exist");
const NO_PATH = error("ERR Path '.none' does not exist");
const WRONG_VALUE = error("WRONGTYPE wrong type of path value");
const OVERFLOW = error("ERR numeric overflow");
const NOT_FINITE = error("ERR result is not a number");
const MAX = "9223372036854775807";
const nested = (depth: number, inner = "") => `${"[".repeat(depth)}${inner}${"]".repeat(depth)}`;

/** One test case. `before` and `after` are the document, or null for a missing key. Without `after`, nothing may be written. */
type Case = readonly [before: string | null, args: string, reply: unknown, after?: string | null];

/** An expected reply that differs between RESP2 and RESP3. */
class ByProtocol {
  readonly replies: readonly unknown[];

  constructor(resp2: unknown, resp3: unknown) {
    this.replies = [resp2, resp3];
  }
}
const by = (resp2: unknown, resp3: unknown) => new ByProtocol(resp2, resp3);

const DELETIONS: readonly Case[] = [
  ['{"a":1,"n":{"a":2,"b":3}}', "$..a", 2, '{"n":{"b":3}}'],
  ['{"a":{"a":2},"b":1}', "$..a", 1, '{"b":1}'],
  ["[0,1,2,3]", "$[3,0,0,2]", 3, "[1]"],
  ['{"a":[1,2]}', ".a[*]", 2, '{"a":[]}'],
  ['{"a":1}', "$.a", 1, null],
  ["[1,2]", "$[*]", 2, null],
  ['{"a":1}', "", 1, null],
  ["7", "$", 1, null],
  ["{}", "$.none", 0],
  ["{}", ".none", 0],
  [null, "$", 0],
];

const CASES: Readonly<Record<string, readonly Case[]>> = {
  "JSON.DEL": DELETIONS,
  "JSON.FORGET": DELETIONS,
  "JSON.CLEAR": [
    ['[{"a":1},[1],"xy",true,null,42,3.5]', "$.*", 4, '[{},[],"xy",true,null,0,0]'],
    ["[{},[],0,0.0,-0]", "$.*", 0],
    ['{"a":{"a":1}}', "..a", 1, '{"a":{}}'],
    ["[1]", "", 1, "[]"],
    ["[1]", ".none", 0],
    [null, "$", NO_KEY],
  ],
  "JSON.TYPE": [
    ['[{},[],""]', "$.*", by(["object", "array", "string"], [["object", "array", "string"]])],
    ["18446744073709551615", ".", by("integer", ["integer"])],
    [`[${MAX},1.0,1e2]`, "$.*", by(["integer", "number", "number"], [["integer", "number", "number"]])],
    ["[true,null]", ".*", by("boolean", ["boolean"])],
    ["null", "", by("null", ["null"])],
    ["{}", "$.none", by([], [[]])],
    ["{}", ".none", by(null, [null])],
    [null, "$", by(null, [null])],
  ],
  "JSON.TOGGLE": [
    ["[true,1,false]", "$.*", [0, null, 1], "[false,1,true]"],
    ["[true,false,1]", ".*", "true", "[false,true,1]"],
    ["[true]", "$[0,0]", [0, 0], "[false]"],
    ["1", "$", [null]],
    ["1", ".", WRONG_VALUE],
    ["{}", ".none", NO_PATH],
    [null, "$", NO_KEY],
  ],
  "JSON.NUMINCRBY": [
    ['["b",2,5.0]', "$.* 2", by("[null,4,7.0]", [null, 4, 7]), '["b",4,7.0]'],
    ['[1,2,"b"]', ".* 0.5", by("2.5", [1.5, 2.5, null]), '[1.5,2.5,"b"]'],
    ["9223372036854775806", "$ 1", by(`[${MAX}]`, [BigInt(MAX)]), MAX],
    ["1", ". 0.0", by("1.0", [1]), "1.0"],
    ["1.50", ". 0", by("1.5", [1.5])],
    [`{"a":1,"b":${MAX}}`, "$.* 1", OVERFLOW],
    [`-${MAX}`, "$ -2", OVERFLOW],
    ["[1,1e308]", "$.* 1e308", NOT_FINITE],
    ["1", '$ "1"', error("must be a JSON number")],
    ["1", "$ one", error("ERR")],
    ['"a"', ". 1", by(WRONG_VALUE, [null])],
    ["{}", ".none 1", by(NO_PATH, [])],
    ["{}", "$.none 1", by("[]", [])],
    [null, "$ 1", NO_KEY],
  ],
  "JSON.NUMMULTBY": [
    ["[3,1.5,null]", "$.* -2", by("[-6,-3.0,null]", [-6, -3, null]), "[-6,-3.0,null]"],
    ["3037000499", ". 3037000499", by("9223372030926249001", [9223372030926249001n]), "9223372030926249001"],
    ["3037000500", ". 3037000500", OVERFLOW],
    ["1e200", "$ 1e200", NOT_FINITE],
  ],
  "JSON.NUMPOWBY": [
    ['[2,5,"c"]', "$.* 2", by("[4,25,null]", [4, 25, null]), '[4,25,"c"]'],
    ["2", ". -1.0", by("0.5", [0.5]), "0.5"],
    ["-2", ". 63", by("-9223372036854775808", [-(2n ** 63n)]), "-9223372036854775808"],
    ["[-1,0,1]", `$.* ${MAX}`, by("[-1,0,1]", [-1, 0, 1])],
    ["2", `$ ${MAX}`, OVERFLOW],
    ["2", "$ -1", OVERFLOW],
    ["0", "$ -1.0", NOT_FINITE],
    ["-8", "$ 0.5", NOT_FINITE],
  ],
  "JSON.STRLEN": [
    ['["a\\n\\u0001\\u00e9",1,""]', "$.*", [5, null, 0]],
    ['["ab","c"]', ".*", 2],
    ['"abc"', "", 3],
    ["1", ".", WRONG_VALUE],
    ["{}", ".none", NO_PATH],
    [null, "", null],
    [null, "$", NO_KEY],
  ],
  "JSON.STRAPPEND": [
    ['["a",1,""]', '$.* "\\u0022b"', [3, null, 2], '["a\\"b",1,"\\"b"]'],
    ['["a","bc",1]', '.* "d"', 3, '["ad","bcd",1]'],
    ['"a"', '"b"', 2, '"ab"'],
    ['"a"', '$ ""', [1]],
    ['"a"', "$ 1", error("must be a JSON string")],
    ["{}", '"b"', WRONG_VALUE],
    ["{}", '.none "b"', NO_PATH],
    [null, '$ "b"', NO_KEY],
  ],
  "JSON.ARRLEN": [
    ['[[],[1,[2,3],"],"],{}]', "$.*", [0, 3, null]],
    ["[1]", "", 1],
    ["{}", ".", WRONG_VALUE],
    ["{}", ".none", NO_PATH],
    ["{}", ".", error("Path '.' is not an array")],
    [null, ".", null],
    [null, "$", NO_KEY],
  ],
  "JSON.ARRAPPEND": [
    ["[[],[1],2]", '$.* {} "a"', [2, 3, null], '[[{},"a"],[1,{},"a"],2]'],
    ["[[[]]]", "$..* 1", [2, 1], "[[[1],1]]"],
    ["[[],[1],2]", ".* 0", 2, "[[0],[1,0],2]"],
    ["[]", `$ ${nested(127)}`, [1], nested(128)],
    ["[]", `$ 1 ${nested(128)}`, error("at most 128 levels")],
    ["[]", "$ 1 [", error("ERR")],
    ["1", ". 1", WRONG_VALUE],
    ["{}", ".none 1", NO_PATH],
    [null, "$ 1", NO_KEY],
  ],
  "JSON.ARRINSERT": [
    ["[[1],[1,2],3]", "$.* 1 8 9", [3, 4, null], "[[1,8,9],[1,8,9,2],3]"],
    ["[1,2]", ". -2 0", 3, "[0,1,2]"],
    ["[]", ". 0 0", 1, "[0]"],
    ["[[1,2],[1]]", "$.* 2 0", error("ERR index out of bounds")],
    ["[1]", ". -2 0", error("ERR index out of bounds")],
    ["[1]", ". x 0", error("not an integer")],
    [null, "$ 0 1", NO_KEY],
  ],
  "JSON.ARRINDEX": [
    ["[[0,3.0,3],[3],[],3]", "$.* 3", [2, 0, -1, null]],
    ["[3,3.0]", ". 3.00", 1],
    ['[{"a":1},{"b":[2],"a":1}]', '. {"a":1,"b":[2]}', 1],
    ['["a","b"]', '. "\\u0062"', 1],
    ["[1,2,1,2]", ". 1 1", 2],
    ["[1,2,1,2]", ". 2 -2 0", 3],
    ["[1,2,1,2]", ". 2 2 -1", -1],
    ["[1,2,1,2]", ". 1 1 2", -1],
    ["[1,2,1,2]", ". 2 99 999", 3],
    ["[1,2,1,2]", ". 1 -99", 0],
    ["{}", ". 1", WRONG_VALUE],
    ["{}", ".none 1", NO_PATH],
    [null, ". 1", NO_KEY],
  ],
  "JSON.ARRPOP": [
    ['[["a"],[1,null,3],[],4]', "$.* 1", ['"a"', "null", null, null], "[[],[1,3],[],4]"],
    ["[1,[2]]", "", "[2]", "[1]"],
    ["[1,2]", ". -99", "1", "[2]"],
    ["[1]", "$", ["1"], "[]"],
    ["[]", "", null],
    ["1", ".", WRONG_VALUE],
    [null, "", NO_KEY],
  ],
  "JSON.ARRTRIM": [
    ["[[0],[0,1,2],3]", "$.* 1 -1", [0, 2, null], "[[],[1,2],3]"],
    ["[0,1,2,3]", ". 1 2", 2, "[1,2]"],
    ["[0,1,2,3]", ". -1 2", 0, "[]"],
    ["[0,1]", ". -99 99", 2],
    ["[]", "$ 0 0", [0]],
    ["{}", ".none 0 0", NO_PATH],
    [null, "$ 0 0", NO_KEY],
  ],
  "JSON.OBJLEN": [
    ['[{"a":{"b":1},"c":2},{},[]]', "$.*", [2, 0, null]],
    ['{"a":1}', "", 1],
    ["[]", ".", WRONG_VALUE],
    ["{}", ".none", null],
    [null, "", null],
    [null, "$", NO_KEY],
  ],
  "JSON.OBJKEYS": [
    ['[{"2":0,"1":0,"a\\"":0,"":0},{},[]]', "$.*", [["2", "1", 'a"', ""], [], null]],
    ['[{"a":1},{"b":1}]', ".*", ["a"]],
    ["{}", "$.none", []],
    ["{}", ".none", null],
    [null, "", null],
    [null, "$", NO_KEY],
  ],
  "JSON.MERGE": [
    ['{"a":1,"b":{"c":2,"d":3}}', '$ {"e":[null],"b":{"c":null,"d":4},"a":null}', "OK", '{"b":{"d":4},"e":[null]}'],
    ['{"a":[1]}', '. {"a":{"b":{"c":null}},"ab":{"c":null}}', "OK", '{"a":{"b":{}},"ab":{}}'],
    ['{"a":{"b":1}}', "$.a [2]", "OK", '{"a":[2]}'],
    ['{"a":{"b":1}}', "$.a null", "OK", '{"a":null}'],
    ['{"a":{"a":{}}}', '$..a {"x":1}', "OK", '{"a":{"a":{"x":1},"x":1}}'],
    ['{"a":1}', '$.b {"c":null}', "OK", '{"a":1,"b":{"c":null}}'],
    ['{"a":1}', '$ {"a":1,"b":null}', "OK"],
    ['{"a":1}', "$.b.c 1", null],
    ['{"a":1}', "$..b 1", error("does not exist")],
    ['{"a":1}', "$..b 1", error("does not exist")],
    ['{"a":1}', `$.a ${nested(128)}`, null],
    ['{"a":1}', `$.b ${nested(128)}`, null],
    [null, '$ {"a":1}', "OK", '{"a":1}'],
    [null, "$.a 1", error("at the root")],
  ],
};

function runnerWith(document: string | null): CommandRunner {
  const runner = new CommandRunner(dataCommands, { compareMisses: (document?.length ?? 0) < 100_000 });
  if (document !== null) expect(runner.call("JSON.SET", "k", "$", document)).toBe("OK");
  return runner;
}

describe.each(Object.entries(CASES))("%s", (name, cases) => {
  test.each([2, 3] as const)("replies and writes as documented in RESP%d", (protocol) => {
    for (const [before, args, reply, after] of cases) {
      const runner = runnerWith(before);
      runner.protocol = protocol;
      const label = `${args} on ${before}`;
      const expected = reply instanceof ByProtocol ? reply.replies[protocol - 2] : reply;
      expect(runner.call(name, "k", ...args.split(" ").filter(Boolean)), label).toEqual(expected);
      expect(runner.tx.lastChanges.size > 0, label).toBe(after !== undefined);
      if (after !== undefined) expect(runner.call("JSON.GET", "k"), label).toBe(after);
    }
  });

  test("refuses a key of another type, and keeps the key's expiry", () => {
    const [before, args] = cases[0] as Case;
    const runner = runnerWith(before);
    runner.call("SET", "string", "1");
    expect(runner.call(name, "string", ...args.split(" "))).toEqual(error("WRONGTYPE Operation against a key"));
    runner.call("PEXPIRE", "k", 5000);
    runner.call(name, "k", ...args.split(" "));
    expect(runner.call("PTTL", "k")).toBe(5000);
  });
});

test("JSON edits refuse extra arguments and invalid paths", () => {
  const runner = runnerWith("[1]");
  expect(runner.call("JSON.DEL", "k", "$", "$")).toEqual(error("wrong number of arguments for 'json.del'"));
  expect(runner.call("JSON.ARRPOP", "k", "$", 0, 0)).toEqual(error("wrong number of arguments for 'json.arrpop'"));
  expect(runner.call("JSON.DEL", "k", "$[")).toEqual(error("invalid JSON path at offset"));
  expect(runner.call("JSON.GET", "k")).toBe("[1]");
});

test("JSON.NUMINCRBY distinguishes integers from doubles in RESP3", () => {
  const runner = runnerWith("[1,1.0]");
  runner.protocol = 3;
  expect(runner.callRaw("JSON.NUMINCRBY", "k", "$.*", 1)).toBe("*2\r\n:2\r\n,2.0\r\n");
});

test("JSON.DEBUG MEMORY returns the length of a value's compact JSON text", () => {
  const runner = runnerWith('{ "a": [1, 2], "b": "x" }');
  const memory = (...args: string[]) => runner.call("JSON.DEBUG|MEMORY", "MEMORY", ...args);
  expect([memory("k"), memory("k", "$"), memory("k", "$.*"), memory("k", ".*")]).toEqual([19, [19], [5, 3], 5]);
  expect([memory("none"), memory("none", "$"), memory("k", ".none")]).toEqual([0, [], NO_PATH]);
  const reply = new ReplyWriter(testMemory);
  void jsonHelpCommands[0]?.execute(undefined as never, Argv.of("JSON.DEBUG", "HELP"), reply);
  expect(reply.buf.toString("latin1", 0, reply.length)).toContain("+MEMORY <key> [path]");
});

test.each([3, 200])("JSON.MERGE updates existing members and adds new ones, for a patch of %d members", (count) => {
  const object = (first: number, length: number, value: number) =>
    Object.fromEntries(Array.from({ length }, (_, n) => [`m${first + n}`, value]));
  const runner = runnerWith(JSON.stringify(object(0, count, 0)));
  runner.call("JSON.MERGE", "k", "$", JSON.stringify(object(2, count, 1)));
  expect(runner.call("JSON.GET", "k")).toBe(JSON.stringify({ ...object(0, 2, 0), ...object(2, count, 1) }));
});

test("JSON.NUMMULTBY returns all results for a path with hundreds of matches", () => {
  const numbers = Array.from({ length: 640 }, (_, n) => n);
  const runner = runnerWith(JSON.stringify(numbers));
  expect(runner.call("JSON.NUMMULTBY", "k", "$[*]", 2)).toBe(JSON.stringify(numbers.map((n) => 2 * n)));
});

test("an edit is refused if copying its value to every match would exceed the document size limit", () => {
  const runner = runnerWith(JSON.stringify(Array.from({ length: 600 }, (_, n) => (n % 2 ? "" : []))));
  const long = JSON.stringify("x".repeat(MAX_DOCUMENT_BYTES / 256));
  const values = { "JSON.STRAPPEND": long, "JSON.ARRAPPEND": long, "JSON.MERGE": `{"a":${long}}` };
  for (const [name, value] of Object.entries(values)) {
    expect(runner.call(name, "k", "$[*]", value)).toEqual(error(`at most ${MAX_DOCUMENT_BYTES} bytes`));
    expect(runner.tx.lastChanges.size).toBe(0);
  }
});

test("JSON commands refuse excessive work from repeated path matches or from object comparisons", () => {
  const runner = runnerWith(JSON.stringify(["x".repeat(2 ** 20)]));
  expect(runner.call("JSON.STRLEN", "k", `$[${"0,".repeat(256)}0]`)).toEqual(error("would scan more than"));
  const members = Array.from({ length: 3000 }, (_, n) => `"${n}":0`);
  runner.call("JSON.SET", "k", "$", `[{${members.join()}}]`);
  expect(runner.call("JSON.ARRINDEX", "k", "$", `{${members.toReversed().join()}}`)).toEqual(error("too much work"));
});
