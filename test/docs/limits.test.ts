/** Every number of docs/reference/limits.md, in digits or in words, equals the source that limit-sources.ts names for it. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { readSources } from "../support/tidy/source-files.ts";
import { LIMIT_SOURCES } from "./limit-sources.ts";
import { SourceConstants } from "./source-constants.ts";

const COUNTS = { two: 2, twice: 2, three: 3, four: 4, five: 5, six: 6, seven: 7, eight: 8, nine: 9, ten: 10 };
const PARTS = { half: 2, third: 3, quarter: 4, fifth: 5, sixth: 6, eighth: 8, tenth: 10, sixteenth: 16, twentieth: 20 };
const UNITS = { KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, ms: 1, s: 1000, "%": 0.01, million: 1e6 };
const WORDS: Record<string, number> = { ...COUNTS, ...PARTS, ...UNITS };
/** How far a number after "about" may be from its source. */
const ROUGH_SHARE = 0.1;

const anyOf = (words: object) => Object.keys(words).join("|");
const DIGITS = String.raw`(?<digits>\d+(?:[,.]\d+)*)(?:\^(?<power>-?\d+)|(?<th>th)| (?<unit>${anyOf(UNITS)}))?`;
const IN_WORDS = `(?:(?<count>${anyOf(COUNTS)}) )?(?<part>${anyOf(PARTS)})s?|(?<whole>${anyOf(COUNTS)})`;
const NUMBER = new RegExp(String.raw`(?<about>about (?:an? )?)?\b(?:${DIGITS}|${IN_WORDS})(?!\w|-close)`, "gi");

/** The numbers of a line, without those in code and in the targets of links. */
function numbersIn(line: string) {
  const word = (text: string | undefined) => WORDS[text ?? ""] ?? WORDS[text?.toLowerCase() ?? ""] ?? 1;
  return [...line.replaceAll(/`[^`]*`|\]\([^)]*\)/g, "").matchAll(NUMBER)].map((match) => {
    const { about, digits = "1", power = "1", th, unit, count, part, whole } = match.groups ?? {};
    const written = Number(digits.replaceAll(",", "")) ** (th === undefined ? Number(power) : -1);
    const value = (written * word(unit) * word(count ?? whole)) / word(part);
    return { text: match[0], value, tolerance: value * (about === undefined ? 1e-12 : ROUGH_SHARE) };
  });
}

function findFaults(page: string, table: typeof LIMIT_SOURCES, constants: SourceConstants): string[] {
  const lines = page.split("\n").filter((line) => numbersIn(line).length > 0);
  const unchecked = lines.filter((line) => !Object.keys(table).some((phrase) => line.includes(phrase)));
  const faults = Object.entries(table).flatMap(([phrase, sources]) => {
    const found = lines.filter((line) => line.includes(phrase));
    if (found.length !== 1) return [`"${phrase}" is in ${found.length} lines with numbers`];
    const numbers = found.flatMap(numbersIn);
    if (numbers.length !== sources.length)
      return [`"${phrase}" needs one source for each of: ${numbers.map(({ text }) => text).join("; ")}`];
    return numbers.flatMap(({ text, value, tolerance }, index) => {
      const source = sources[index] ?? value;
      const actual = Number(typeof source === "string" ? constants.evaluate(source) : source);
      return Math.abs(actual - value) <= tolerance ? [] : [`"${phrase}" says ${text}, but ${source} is ${actual}`];
    });
  });
  return [...faults, ...unchecked.map((line) => `no sources for: ${line}`)];
}

test("the numbers of limits.md are those of the source", () => {
  const page = readFileSync(join(import.meta.dirname, "../../docs/reference/limits.md"), "utf8");
  const faults = findFaults(page, LIMIT_SOURCES, new SourceConstants(readSources(["node", "operator"])));
  expect(faults, "correct the page, or test/docs/limit-sources.ts").toEqual([]);
});

test.each([
  ["keys: 2 KiB, a fifth", []],
  ["keys: about 2,000 bytes, 20 %", []],
  ["keys: 2,047 bytes, a fifth", ['"keys" says 2,047, but MAX_BYTES is 2048']],
  ["keys: 2 KiB, two fifths", ['"keys" says two fifths, but 1 / {free / #} is 0.2']],
  ["keys: 2 KiB, a fifth, 3 s", ['"keys" needs one source for each of: 2 KiB; fifth; 3 s']],
  ["keys: 2 KiB, a fifth\nvalues: twice that", ["no sources for: values: twice that"]],
  ["keys: no limit", ['"keys" is in 0 lines with numbers']],
])("a page that says %j has the faults %j", (page, faults) => {
  const code = "const KIB = 1024;\nconst MAX_BYTES = 2 * KIB;\nreturn free / 5;";
  const constants = new SourceConstants([{ path: "keys.ts", code, imports: [] }]);
  expect(findFaults(page, { keys: ["MAX_BYTES", "1 / {free / #}"] }, constants)).toEqual(faults);
});
