/** Fuzzes JSONPath with mutated paths, and its regex matcher with random patterns, using JavaScript's RegExp as the reference. */

import { expect, test } from "vitest";
import { Prng } from "../../node/base/prng.ts";
import { finishSteps } from "../../node/base/steps.ts";
import { findInsertions, findValues } from "../../node/datatypes/json/paths/find-matches.ts";
import { Meter } from "../../node/datatypes/json/paths/meter.ts";
import { parsePath } from "../../node/datatypes/json/paths/parse-path.ts";
import { PathFault, type Value } from "../../node/datatypes/json/paths/path.ts";
import { RegexMatcher } from "../../node/datatypes/json/paths/regex-matcher.ts";
import { parseRegex, RegexFault } from "../../node/datatypes/json/paths/regex-syntax.ts";
import { seeds } from "../support/random-budget.ts";

const DOCUMENT = Buffer.from('{"a":[1,2.5,"x(",{"b":null,"a":[[],-9223372036854775808,1e308]}],"b":"é\\n","c":{}}');
const PATHS = [
  "$..a[0,-1,1:3:2,'b'].*",
  '.a[3]["b"]',
  "$.a[?(@.b == null && !(@.a[0] > $.a[1]) || @ =~ '(?i)^x[\\(-z]{1,2}$')]",
  "$..[?@ in [1,{'b':2}] || @ sizeof 2 || @ subsetof $.a || match(@, $.a[2])].z",
  "-$..a[*] * 2 / ($.a[0] % 3).abs()",
  "concat($.b, '\\u00e9').length().append($..*, $.keys(), sum($..a), $~)",
];
const PATH_TOKENS = [..."$@.*[]()?!,:'\"\\~ -+/0é{}<", "..", "==", "&&", "1e999", ".last()", ".avg()", "\0"];
const REGEX_TOKENS = [..."ab.*+?|()[]^$-\\{},1é", "(?", "(?:", "i)", "[:", "alpha:]", "\\x", "\\u{", "{999}", "\\d"];
const ATOMS = [
  "a",
  "b",
  "A",
  "é",
  "Ж",
  "ā",
  "Ÿ",
  "😀",
  ".",
  "\\.",
  "\\n",
  "\\x61",
  "\\d",
  "\\s",
  "\\W",
  "[a-c1]",
  "[^aÉ]",
  "[\\d-]",
];
const LETTERS = [..."aabbAc1 .-\néÉжЖĀ😀"];

function pick<T>(random: Prng, choices: readonly T[]): T {
  return choices[random.nextBelow(choices.length)] as T;
}

function repeat(random: Prng, bound: number, make: () => string): string {
  return Array.from({ length: random.nextBelow(bound) }, make).join("");
}

function quote(string: string): Value {
  const text = Buffer.from(JSON.stringify(string));
  return { text, start: 0, end: text.length };
}

function makePattern(random: Prng, depth: number): string {
  const sequence = repeat(random, 4, () => {
    if (random.nextBelow(6) === 0) return pick(random, ["^", "$", "\\b"]);
    const isGroup = depth > 0 && random.nextBelow(3) === 0;
    const atom = isGroup ? `(${pick(random, ["", "?:"])}${makePattern(random, depth - 1)})` : pick(random, ATOMS);
    return atom + pick(random, ["", "", "", "*", "+", "?", "*?", "{2}", "{0,2}", "{1,}"]);
  });
  return random.nextBelow(4) === 0 ? `${sequence}|${makePattern(random, depth - 1)}` : sequence;
}

function matches(pattern: string, subject: string, meter = new Meter()): boolean | RegexFault {
  const tree = parseRegex(quote(pattern));
  return tree instanceof RegexFault ? tree : finishSteps(new RegexMatcher(tree).matches(quote(subject), false, meter));
}

test.each(seeds({ first: 1, count: 1 }))(
  "a mutated JSONPath either yields valid JSON or fails with an offset within the path (seed %i)",
  (seed) => {
    const random = new Prng(seed);
    let parsedCount = 0;
    for (let round = 0; round < 3000; round++) {
      let source = pick(random, PATHS);
      for (let edits = random.nextBelow(4); edits > 0; edits--) {
        const at = random.nextBelow(source.length + 1);
        source =
          source.slice(0, at) +
          repeat(random, 3, () => pick(random, PATH_TOKENS)) +
          source.slice(at + random.nextBelow(4));
      }
      const buf = Buffer.from(source, pick(random, ["utf8", "utf8", "latin1"] as const));
      const path = parsePath(buf, { start: 0, end: buf.length });
      if (path instanceof PathFault) {
        expect(path.offset, source).toBeLessThanOrEqual(buf.length);
        continue;
      }
      parsedCount++;
      finishSteps(findInsertions(DOCUMENT, path));
      const found = finishSteps(findValues(DOCUMENT, path));
      if (found instanceof PathFault) continue;
      const values = found.matches.map(({ start, end }) => found.text.toString("utf8", start, end));
      expect(JSON.parse(`[${values}]`), source).toHaveLength(values.length);
    }
    expect(parsedCount).toBeGreaterThan(700);
  },
);

test.each(seeds({ first: 1, count: 1 }))(
  "random regular expressions match the same strings as JavaScript's RegExp (seed %i)",
  (seed) => {
    const random = new Prng(seed);
    for (let round = 0; round < 500; round++) {
      const flags = pick(random, ["", "", "i", "m", "s", "is"]);
      const body = makePattern(random, 2);
      const tree = parseRegex(quote(flags === "" ? body : `(?${flags})${body}`));
      if (tree instanceof RegexFault) throw new Error(`${body}: ${tree.reason}`);
      const matcher = new RegexMatcher(tree);
      // Both references are sticky, because V8's own search misses `/[^a]$/u` in "b😀".
      const references = [`[^]*?(?:${body})`, `(?:${body})(?![^])`].map((source) => new RegExp(source, `${flags}uy`));
      for (let i = 0; i < 6; i++) {
        const subject = repeat(random, 6, () => pick(random, LETTERS));
        const found = [false, true].map((isWhole) =>
          finishSteps(matcher.matches(quote(subject), isWhole, new Meter())),
        );
        expect(found, `/${body}/${flags} on ${subject}`).toEqual(references.map((one) => subject.search(one) >= 0));
      }
    }
  },
);

test.each(seeds({ first: 1, count: 1 }))(
  "a regular expression of random tokens is either evaluated or refused, and never throws (seed %i)",
  (seed) => {
    const random = new Prng(seed);
    const outcomes = new Set<string>();
    for (let round = 0; round < 2000; round++) {
      const pattern = repeat(random, 9, () => pick(random, REGEX_TOKENS));
      const result = matches(pattern, "ab1é", new Meter(2 ** 20));
      outcomes.add(result instanceof RegexFault ? `unsupported: ${result.isUnsupported}` : `${result}`);
    }
    expect([...outcomes].sort()).toEqual(["false", "true", "unsupported: false", "unsupported: true"]);
  },
);

test.each([
  ["(?i:a)b", "AB", false],
  ["((?i)a)(?<x>b)(?P<y>c)", "Abc", true],
  ["(?i)a(?-i)b", "AB", false],
  ["\\A[[:upper:]][[:^digit:]][]]\\x{1F600}\\u00e9\\z", "Ab]😀é", true],
  ["(a)\\1", "aa", { isUnsupported: false }],
  ["a(?=b)", "ab", { isUnsupported: false }],
  ["[a&&b]", "a", { isUnsupported: true }],
  ["((){999}){999}", "", { isUnsupported: true }],
])("matching the regular expression %s against %s gives %j", (pattern, subject, expected) => {
  expect({ result: matches(pattern, subject) }).toMatchObject({ result: expected });
});

test("a pattern that causes catastrophic backtracking elsewhere is matched in linear time", () => {
  expect(matches("^(a+)+(a|aa)*$", `${"a".repeat(10_000)}!`, new Meter(10_000 * 200))).toBe(false);
});
