import { describe, expect, test } from "vitest";
import { finishSteps, PAUSE_BYTES, type Steps } from "../../../../../node/base/steps.ts";
import { findInsertions, findMatches, findValues } from "../../../../../node/datatypes/json/paths/find-matches.ts";
import { MAX_MATCHES } from "../../../../../node/datatypes/json/paths/meter.ts";
import { MAX_PATH_BYTES, parsePath } from "../../../../../node/datatypes/json/paths/parse-path.ts";
import { type JsonPath, PathFault } from "../../../../../node/datatypes/json/paths/path.ts";

function tryParse(source: string | Buffer): JsonPath | PathFault {
  const buf = Buffer.concat([Buffer.from("]"), Buffer.from(source), Buffer.from("x")]);
  return parsePath(buf, { start: 1, end: buf.length - 1 });
}

function parse(source: string): JsonPath {
  const path = tryParse(source);
  if (path instanceof PathFault) throw new Error(path.message);
  return path;
}

/** Returns the reply that JSON.GET would give for the path, or the error message. */
function get(document: string, path: string): string {
  const found = finishSteps(findValues(Buffer.from(document), parse(path)));
  if (found instanceof PathFault) return found.message;
  return `[${found.matches.map(({ start, end }) => found.text.toString("utf8", start, end))}]`;
}

function countPauses(steps: Steps<unknown>): number {
  return [...steps].length;
}

describe("JSON path syntax", () => {
  const document = '{"a":{"b":[1,{"c":2}]},"$r":3,"x-y:z":4,"é":5,"q\\"\\n":6,"t~u":7,"1":8,"":9,"it\'s":0}';

  test.each([
    ["a.b[0]", "[1]"],
    [".a.b[-1].c", "[2]"],
    ["['a'][\"b\"][1]", '[{"c":2}]'],
    ['.["a"].b.[0]', "[1]"],
    ["..c", "[2]"],
    [".*.b[0]", "[1]"],
    ["$r", "[3]"],
    ["x-y:z", "[4]"],
    ["1", "[8]"],
  ])("a legacy path is recognized and evaluated: %s", (path, expected) => {
    expect([parse(path).isLegacy, get(document, path)]).toEqual([true, expected]);
  });

  test.each([
    ["$.$r", "[3]"],
    ["$.é", "[5]"],
    ["$['\\u00e9']", "[5]"],
    ["$['q\"\\u000A']", "[6]"],
    ["$.t~u", "[7]"],
    ["$[ '' , 'it\\'s' ]", "[9,0]"],
    ["$.[1]", "[]"],
    ["$.a.b.0", "[]"],
    ["$.a.b[99999999999999999999]", "[]"],
    ["($.a.b[0])", "[1]"],
  ])("a JSONPath is recognized and evaluated: %s", (path, expected) => {
    expect([parse(path).isLegacy, get(document, path)]).toEqual([false, expected]);
  });

  test("the parser recognizes the root path, and paths that can match at most one value", () => {
    const paths = ["$", ".", "$.a[-1]", "$..a", "$[0,1]"].map(parse);
    expect(paths.map(({ isRoot }) => isRoot)).toEqual([true, true, false, false, false]);
    expect(paths.map(({ isDefinite }) => isDefinite)).toEqual([true, true, true, false, false]);
  });

  test.each([
    ["", 0, "expected a name"],
    ["$.", 2, "expected a name"],
    ["$..", 3, "expected a name"],
    ["$...a", 3, "expected a name"],
    ["a b", 2, "the end of the path"],
    ["$[a]", 2, "expected a quoted name"],
    ["$[0", 3, "expected ']'"],
    ["$['a]", 2, "no closing quote"],
    ["$['\\ud800']", 2, "not valid JSON"],
    ["$[::0]", 4, "must not be 0"],
    ["$[?(@.a == )]", 11, "expected a path"],
    ["$[?(@.a == 1]", 12, "expected ')'"],
    ["$[?@ == [1,]]", 8, "not valid JSON"],
    ["$.a + @.b", 6, "only in a filter"],
    ["$[?@.shuffle()]", 5, "known function"],
    ["$.a~.x", 4, "the end of the path"],
    ["$.a.keys()~", 10, "the end of the path"],
    ['$[?@ =~ "(a"]', 8, "invalid regular expression"],
    ['$[?match(@, "\\p{L}")]', 12, "unsupported regular expression"],
    [`$[?${"(".repeat(40)}`, 35, "at most 32 levels"],
    [`$[?${"@||".repeat(513)}@]`, 1539, "at most 512 operands"],
    [`$[?@=~"${"a".repeat(2048)}"||@=~"a"]`, 2061, "2048 bytes together"],
    [`$${".a".repeat(513)}`, 1027, "at most 512 steps"],
    [`$.${"a".repeat(MAX_PATH_BYTES)}`, MAX_PATH_BYTES, "bytes"],
    [Buffer.from([0x24, 0x2e, 0xff]), 2, "UTF-8"],
  ])("a syntax error states the problem and its offset (case %#)", (path, offset, problem) => {
    const fault = tryParse(path) as PathFault;
    expect(fault.message).toContain(`at offset ${offset}: `);
    expect(fault.message).toContain(problem);
  });
});

test.each([
  ['{"n":{"a":{"a":3}},"a":1,"z":[{"a":4}]}', "$..a", '[1,{"a":3},3,4]'],
  ["[[1,[2]],3]", "$..*", "[[1,[2]],3,1,[2],2]"],
  ["[0,1,2,3]", "$[3,0,0,1:3,::-2]", "[3,0,0,1,2,3,1]"],
  ["[9007199254740992,9007199254740993]", "$[?@ > 9007199254740992.0]", "[9007199254740993]"],
  ["[18446744073709551614,18446744073709551615]", "$[?@ == 18446744073709551615]", "[18446744073709551615]"],
  ['[1,1.0,1e0,"1",true]', "$[?(@==1)]", "[1,1.0,1e0]"],
  ['[{"a":1},{"a":"x"},{}]', "$[?(@.a != 1)]", '[{"a":"x"},{}]'],
  ['[{"a":false},{"a":null},{}]', "$[?(@.a)]", '[{"a":false},{"a":null}]'],
  ['["\\n","!","\\"","#","～","😀"]', '$[?@ > "\\t" && @ < "#" || @ > "～"]', '["\\n","!","\\"","😀"]'],
  ['[{"a":1,"b":[2]},{"a":1,"c":[2]},{"a":1}]', "$[?@ == {'b': [2.0], 'a': 1}]", '[{"a":1,"b":[2]}]'],
  ['[{"s":"Alloy","p":"(?i)^al"},{"s":"x","p":"("},{"s":1,"p":"1"}]', "$[?(@.s =~ @.p)].s", '["Alloy"]'],
  ['["a 1","a1"]', "$[?@ =~ '\\b\\d']", '["a 1"]'],
  ['["abc","xabc"]', '$[?match(@, "a.*") || search(@, "(")]', '["abc"]'],
  ['{"v":[1,2,3],"ok":[2,3]}', "$.v[?@ in $.ok && @ nin [3]]", "[2]"],
  ["[[1,2],[1,5],[],7]", "$[?@ subsetof [1,2]]", "[[1,2],[]]"],
  ["[[1,2],[5],[],7]", "$[?@ anyof [2]]", "[[1,2]]"],
  ["[[1,2],[5],[],7]", "$[?@ noneof [2]]", "[[5],[]]"],
  ['["é\\n",[1,2],{"a":1},22]', "$[?@ sizeof 2.9]", '["é\\n",[1,2]]'],
  ['["",[0],{},10]', "$[?@ empty true]", '["",{}]'],
  ["[1,2,3]", "$[?(@ + 1) * 2 == 6 || -@ + 2 * 2 == 1]", "[2,3]"],
  ['{"a":7,"b":2}', "($.a + $.b) / 3", "[3.0]"],
  ['{"a":7,"b":2}', "-$.a % $.b", "[-1]"],
  ['{"a":7}', "$.a % 0", "[]"],
  ["9223372036854775807", "$ - 1", "[9223372036854775806]"],
  ["-9223372036854775808", "abs($)", "[]"],
  ["[-1.5,2]", "$[*].floor()", "[-2.0,2]"],
  ["[-1.5,2]", "ceiling($[0]).abs()", "[1.0]"],
  ['{"o":{"x":1,"y":2},"l":[{"z":1}]}', "$.*~", '["x","y"]'],
  ['{"x":1,"y":2}', "$.keys().count()", "[2]"],
  ['{"x":1,"y":2}', "$.keys().last()", '["y"]'],
  ['{"length":[1,2,3]}', "$.length.length()", "[3]"],
  ["[4,5,6]", "first($) + index($, -2.5)", "[9]"],
  ["[4,5,6]", "$.index(3)", "[]"],
  ["[4,5,6]", "length($, 1)", "[]"],
  ["[4,5,6]", "value($[*])", "[]"],
  ["[2,4,4,4,5,5,7,9]", "$.min().append($.max(), $.sum(), $.avg(), $.stddev())", "[2.0,9.0,40.0,5.0,2.0]"],
  ['{"a":[1]}', "$.a.shuffle()", "[]"],
  ['{"a":[1]}', "length ( $ .a )", "[1]"],
  ['{"a":[1]}', "$.a . length ( )", "[1]"],
  ['{"a":[1]}', "- $.a [0]", "[-1]"],
  ['{"a":[{"b":1},{}]}', "$ ..[?@ .b == 1] .b", "[1]"],
  ['[1,"2"]', "$.sum()", "[]"],
  ['["a","\\""]', "concat($[0], '', $[1])", '["a\\""]'],
  ["[1,2]", "$.append($[*])", "[1,2,[1,2]]"],
])("in the document %s, the path %s gives %s", (document, path, expected) => {
  expect(get(document, path)).toBe(expected);
});

test("an unsupported regular expression from the document is an error, and so is a computed path such as `$ + 1` in a write", () => {
  expect(get('["\\\\pL"]', "$[?@ =~ @]")).toContain("unsupported regular expression");
  expect(finishSteps(findMatches(Buffer.from("1"), parse("$ + 1")))).toBeInstanceOf(PathFault);
});

test.each([
  ["$.n", [0]],
  ["$.a", []],
  ["$.*.x", [17]],
  ["$['b','b'].y", [17]],
  ["$..n", []],
  ["$.c[0]", []],
  ["$.n.m", []],
  ["$['n','m']", []],
  ["$", []],
])("a write to the path %s adds a member to the objects at the offsets %j", (path, starts) => {
  const insertions = finishSteps(findInsertions(Buffer.from('{"a":{"x":1},"b":{},"c":[]}'), parse(path)));
  expect(insertions).toMatchObject(
    starts.map((start) => ({ parent: { start }, name: Buffer.from(`"${path.at(-1)}"`) })),
  );
});

describe("the work of evaluating a JSON path", () => {
  const long = "x".repeat(64 * PAUSE_BYTES);

  test.each([
    [`["${long}",1]`, "$[1]"],
    [`{"${long}":1}`, "$.*"],
    [`["${long}"]`, "$..[5]"],
    [`[${"1,".repeat(long.length / 2)}1]`, "$[-1]"],
    [`"${long}"`, "length($)"],
    [`"${long}"`, "concat($)"],
    [`"${long}"`, "search($, 'y')"],
    [`"${long}"`, "($ == $)"],
    [`"${long}"`, "($ < $)"],
  ])("is paused regularly, even inside a single long value (case %#)", (document, path) => {
    expect(countPauses(findValues(Buffer.from(document), parse(path)))).toBeGreaterThanOrEqual(63);
  });

  test("ends at the match if the path can match only one value", () => {
    expect(countPauses(findMatches(Buffer.from(`{"a":{"b":1,"c":"${long}"}}`), parse("$.a.b")))).toBeLessThan(2);
  });

  test("is not repeated for each candidate when a filter refers to the root", () => {
    expect(get(`{"s":"${long}","v":[${"1,".repeat(5000)}2],"n":2}`, "$.v[?@ == $.n]")).toBe("[2]");
  });

  test("ends with an error above the limits on work and on matches", () => {
    const nested = `${"[".repeat(100)}"${"x".repeat(1000)}"${"]".repeat(100)}`;
    expect(get(nested, "$..*..*..*..*..*.a")).toContain("too much work");
    const union = `$[${Array(1000).fill("*")}]`;
    expect(get(`[${Array(MAX_MATCHES / 1000 + 1).fill(0)}]`, union)).toContain(`more than ${MAX_MATCHES} values`);
  });

  test("does not overflow the stack at the deepest nesting that the limits allow", () => {
    const steps = "[0,1]".repeat(127);
    const path = `$${`${steps}[?$`.repeat(4)}${"]".repeat(4)}`;
    expect(get(`${"[".repeat(128)}1${"]".repeat(128)}`, path)).toBe("[1]");
  });
});
