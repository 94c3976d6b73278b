/** Tests JSON.SET, JSON.MSET, JSON.GET, JSON.MGET and JSON.RESP. */

import { describe, expect, test, vi } from "vitest";
import { dataCommands } from "../../../../node/commands/registry.ts";
import { ERRORS } from "../../../../node/resp/error-texts.ts";
import { CommandRunner } from "../../../support/commands/run-command.ts";

const DOCUMENT = '{"a":2,"list":[1.0,"x\\n",{}],"in":{"a":true,"b":null}}';
const errorWith = (text: string) => ({ error: expect.stringContaining(text) });

function start(document = DOCUMENT, options = {}): CommandRunner {
  const runner = new CommandRunner(dataCommands, options);
  expect(runner.call("JSON.SET", "k", "$", document)).toBe("OK");
  runner.call("SET", "string", "1");
  return runner;
}

describe("JSON.SET", () => {
  test.each([
    [[".", " [ 1 ] ", "XX"], "[1]"],
    [["$.a", "[]", "xx"], DOCUMENT.replace("2", "[]")],
    [["$..a", "0"], DOCUMENT.replace("2", "0").replace("true", "0")],
    [["$..*", "0"], '{"a":0,"list":0,"in":0}'],
    [["in.c", "3", "NX"], DOCUMENT.replace("null", 'null,"c":3')],
    [['$.list[-1]["q\\""]', "3"], DOCUMENT.replace("{}", '{"q\\"":3}')],
    [
      ["$", '[[1,4e3],[70000],"[1.5e0]",[1.1,[]],[1.1]]', "FPHA", "fp16"],
      '[[1.0,4000.0],[70000],"[1.5e0]",[1.1,[]],[1.1]]',
    ],
    [["$", "[1.1,-0.0,257,259]", "FPHA", "BF16", "XX"], "[1.1,-0.0,256.0,260.0]"],
    [["$", "[1.1,0.123456789012]", "FPHA", "FP32"], "[1.1,0.12345679]"],
    [["$", "[1,0.123456789012]", "FPHA", "FP64"], "[1.0,0.123456789012]"],
  ])("updates the document and keeps its expiry: %j", (args, wanted) => {
    const runner = start();
    runner.call("PEXPIRE", "k", 5000);
    expect(runner.call("JSON.SET", "k", ...args)).toBe("OK");
    expect([runner.call("JSON.GET", "k"), runner.call("PTTL", "k")]).toEqual([wanted, 5000]);
  });

  test.each([
    [["k", "$", "1", "NX"], null],
    [["k", "$.a", "1", "NX"], null],
    [["k", "$.c", "1", "XX"], null],
    [["k", "$.c.d", "1"], null],
    [["k", "$.a.d", "1"], null],
    [["none", "$", "1", "XX"], null],
    [["none", "$.a", "1"], { error: "ERR new objects must be created at the root" }],
    [["string", "$", "1"], { error: ERRORS.wrongType }],
    [["k", "$..c", "1"], errorWith("ERR wrong static path")],
    [["k", "$.list[3]", "1"], { error: "ERR index out of bounds" }],
    [["k", "$.none[3]", "1"], { error: "ERR index out of bounds" }],
    [["k", "$[0]", "1"], { error: "ERR index out of bounds" }],
    [["k", "$[", "1"], errorWith("ERR ")],
    [["k", "$", "{"], errorWith("ERR expected a member name")],
    [["k", "$", "1", "NX", "XX"], { error: ERRORS.syntax }],
    [["k", "$", "1", "FPHA"], errorWith("wrong number of arguments")],
    [["k", "$", "1", "FPHA", "FP8"], errorWith("invalid FPHA type")],
    [["k", "$", "[65520.0]", "FPHA", "FP16"], { error: "ERR value out of range for FP16" }],
  ])("returns nil or an error, and changes nothing: %j", (args, wanted) => {
    const runner = start();
    expect(runner.call("JSON.SET", ...args)).toEqual(wanted);
    expect(runner.call("JSON.MGET", "k", "none", "string", ".")).toEqual([DOCUMENT, null, null]);
  });

  test("applies the depth and size limits to the resulting document", () => {
    const runner = start();
    const nested = (depth: number) => "[".repeat(depth) + "]".repeat(depth);
    for (const path of ["$.in.a", "$.in.new"]) {
      expect(runner.call("JSON.SET", "k", path, nested(127))).toBe(null);
      expect(runner.call("JSON.GET", "k", path)).not.toContain(nested(127));
      expect(runner.call("JSON.SET", "k", path, nested(126))).toBe("OK");
    }
    runner.call("JSON.SET", "k", "$", JSON.stringify(Array(1000).fill(0)));
    expect(runner.call("JSON.SET", "k", "$[*]", `"${"x".repeat(17_000)}"`)).toEqual(
      errorWith("at most 16777216 bytes"),
    );
  });

  test("writes only the changed pages of a large document", () => {
    const value = { a: 1, long: "x".repeat(100_000), z: "1" };
    const runner = start(JSON.stringify(value));
    const writes = [vi.spyOn(runner.tx, "writePage"), vi.spyOn(runner.tx, "editPage")];
    const countPages = (name: string, next: unknown): number => {
      for (const spy of writes) spy.mockClear();
      runner.call("JSON.SET", "k", name, JSON.stringify(next));
      const pages = new Set(writes.flatMap((spy) => spy.mock.calls.map(([, page]) => page)));
      expect(runner.call("JSON.GET", "k", "$") === JSON.stringify([Object.assign(value, { [name]: next })])).toBe(true);
      return pages.size;
    };
    expect(countPages("a", 2)).toBe(1);
    expect(countPages("z", "y".repeat(5000))).toBeLessThan(6);
    expect(countPages("a", 1000)).toBeGreaterThan(0);
    expect(countPages("z", "")).toBeGreaterThan(0);
    expect(countPages("long", "")).toBe(0);
  });
});

describe("JSON.MSET", () => {
  test("applies its key, path and value triples in order", () => {
    const runner = start();
    expect(runner.call("JSON.MSET", "n", "$", "{}", "k", "$.a", "3", "n", "$.a", "4", "k", "$.in", "0")).toBe("OK");
    expect(runner.call("JSON.MGET", "k", "n", "$..a")).toEqual(["[3]", "[4]"]);
  });

  test.each([
    [["other", "$.a", "1"], "created at the root"],
    [["string", "$", "1"], "WRONGTYPE"],
    [["k", "$", "nul"], "expected value"],
    [["n", "$", "{"], "expected a member name"],
    [["k", "$"], "wrong number of arguments"],
  ])("writes nothing if its last triple fails: %j", (last, wanted) => {
    const runner = start();
    expect(runner.call("JSON.MSET", "n", "$", "1", "k", "$.a", "1", ...last)).toEqual(errorWith(wanted));
    expect(runner.call("JSON.MGET", "k", "n", ".")).toEqual([DOCUMENT, null]);
  });
});

describe.each([2, 3] as const)("in RESP%i", (protocol) => {
  test.each([
    [["JSON.GET", "k"], DOCUMENT],
    [["JSON.GET", "k", "NOESCAPE", "$"], `[${DOCUMENT}]`],
    [["JSON.GET", "k", "$..a"], "[2,true]"],
    [["JSON.GET", "k", "..a"], "2"],
    [["JSON.GET", "k", "$.x"], "[]"],
    [["JSON.GET", "k", ".x"], { error: "ERR Path '.x' does not exist" }],
    [["JSON.GET", "k", "a", '["in"].b', "a"], '{"a":2,"[\\"in\\"].b":null}'],
    [["JSON.GET", "k", "..a", "$..b", "x"], '{"..a":[2,true],"$..b":[null],"x":[]}'],
    [["JSON.GET", "k", "a", "x"], { error: "ERR Path 'x' does not exist" }],
    [["JSON.GET", "k", "INDENT", ">", "$.list", "newline", "|"], '[|>[|>>1.0,|>>"x\\n",|>>{}|>]|]'],
    [["JSON.GET", "k", "SPACE", "_", "a", "in"], '{"a":_2,"in":_{"a":_true,"b":_null}}'],
    [["JSON.GET", "k", "SPACE"], errorWith("wrong number of arguments")],
    [["JSON.GET", "k", "INDENT", " ".repeat(257)], { error: "ERR INDENT may have at most 256 bytes" }],
    [["JSON.GET", "none", "$", "a"], null],
    [["JSON.GET", "string"], { error: ERRORS.wrongType }],
    [
      ["JSON.MGET", "k", "none", "string", "$.x"],
      ["[]", null, null],
    ],
    [
      ["JSON.MGET", "k", "k", ".x"],
      [null, null],
    ],
    [
      ["JSON.MGET", "k", "k", "$.a +"],
      [null, null],
    ],
    [["JSON.GET", "k", "FORMAT", "STRING", "$.a"], "[2]"],
    [["JSON.GET", "k", "FORMAT", "STRINGS", "$.a"], errorWith("wrong reply format")],
    [["JSON.GET", "k", "$.a", "format"], '{"$.a":[2],"format":[]}'],
    [["JSON.GET", "k", "a * 2"], "[4]"],
    [["JSON.GET", "k", "list.length()", "a"], '{"list.length()":[3],"a":2}'],
    [["JSON.MGET", "k", "x + 1"], ["[]"]],
    [["JSON.RESP", "k", "a - 1"], [1]],
    [["JSON.RESP", "none"], null],
    [
      ["JSON.RESP", "k", "$..a"],
      [2, "true"],
    ],
    [["JSON.RESP", "k", "x"], { error: "ERR Path 'x' does not exist" }],
  ])("a JSON read returns the expected reply: %j", ([name = "", ...args], wanted) => {
    const runner = start();
    runner.protocol = protocol;
    expect(runner.call(name, ...args)).toEqual(wanted);
  });

  test("JSON.RESP maps each JSON value to its RESP type", () => {
    const runner = start('{"a":[-1.5,9223372036854775807,"x\\n",{}],"b":[[false],null]}');
    runner.protocol = protocol;
    const [double, nil] = protocol === 2 ? ["$4 -1.5", "$-1"] : [",-1.5", "_"];
    expect(runner.callRaw("JSON.RESP", "k").replaceAll("\r\n", " ")).toBe(
      `*5 +{ $1 a *5 +[ ${double} :9223372036854775807 $2 x\n *1 +{ $1 b *3 +[ *2 +[ +false ${nil} `,
    );
  });
});

describe("FORMAT", () => {
  const IN = "%2 $1 a #t $1 b _";
  test.each([
    ["JSON.GET k FORMAT EXPAND $.a", "*1 *1 :2"],
    ["JSON.GET k FORMAT expand $.in $.x a a", `*4 *1 ${IN} *0 *1 :2 *1 :2`],
    ["JSON.GET k FORMAT EXPAND", `*1 *1 %3 $1 a :2 $4 list *3 ,1.0 $2 x\n %0 $2 in ${IN}`],
    ["JSON.GET k FORMAT EXPAND1 $.list[*]", "*1 *3 ,1.0 $2 x\n $2 {}"],
    ["JSON.GET none FORMAT EXPAND $", "_"],
    ["JSON.ARRPOP k FORMAT EXPAND $.*", "*3 _ %0 _"],
    ["JSON.ARRPOP k FORMAT EXPAND1 $.list 0", "*1 ,1.0"],
    ["JSON.ARRPOP k FORMAT STRINGS $.list 0", "*1 $3 1.0"],
    ["JSON.ARRPOP k FORMAT STRING $.list", "-ERR wrong reply format: FORMAT takes STRINGS, EXPAND1 or EXPAND"],
    ["JSON.ARRPOP k FORMAT EXPAND .list", "-ERR FORMAT needs a path that begins with '$'"],
  ])("shapes the reply in RESP3, or is refused: %s", (line, wanted) => {
    const runner = start();
    runner.protocol = 3;
    const [name = "", ...args] = line.split(" ");
    expect(runner.callRaw(name, ...args).replaceAll("\r\n", " ")).toBe(`${wanted} `);
  });

  test("in RESP2, EXPAND is refused before the path and ignored after it", () => {
    const runner = start();
    expect(runner.call("JSON.GET", "k", "FORMAT", "EXPAND", "$.a")).toEqual(errorWith("not supported on RESP2"));
    expect(runner.call("JSON.GET", "k", "$.a", "FORMAT", "EXPAND")).toBe("[2]");
  });
});

test("JSON.GET refuses to build a reply that its INDENT would make larger than 512 MiB", () => {
  const runner = start(`${"[".repeat(128)}${"0,".repeat(17_000)}0${"]".repeat(128)}`);
  expect(runner.call("JSON.GET", "k", "INDENT", " ".repeat(256))).toEqual(errorWith("more than 536870912 bytes"));
});
