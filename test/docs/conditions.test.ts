/** docs/reference/conditions.md explains every condition, reason and event that the operator's source has, and no other. */

import { expect, test } from "vitest";
import { customResourceDefinitions } from "../../operator/api/v1alpha1/custom-resources.ts";
import { CONDITIONS, EVENTS, OTHER_WORDS, READY_REASONS } from "../support/reference/condition-meanings.ts";
import { readSources } from "../support/source-files.ts";

const FILE = "test/support/reference/condition-meanings.ts";

/** A quoted word in CamelCase, unless the code only compares with it or uses it as the tag of a union. */
const CAMEL_CASE = /(?<![=!]== |\bcase |\b(?:kind|action|type|name|code|status): )"([A-Z]+[a-z][A-Za-z]*)"/g;
const COMMENT = /\/\*[\s\S]*?\*\/|^\s*\/\/.*$/gm;
const REASON_FIELD = /\breason: "([A-Z]\w+)"/g;
const READY_REASON = /\b(?:waitFor|retry|fail)\(\s*"(\w+)"/g;
const CONDITION_TYPE = /\bmakeCondition\(\s*"(\w+)"/g;

const PROGRESS = ["Ready", "Reconciling", "Stalled"];
const explained = [
  ...PROGRESS,
  ...Object.keys(READY_REASONS),
  ...Object.entries(CONDITIONS).flatMap(([type, { reasons }]) => [type, ...Object.keys(reasons)]),
  ...Object.keys(EVENTS),
];

/** Each as `word (path)`, without the known ones. */
function findUnknown(folder: string, pattern: RegExp, known: readonly string[]): string[] {
  const found = readSources([folder]).flatMap(({ path, text }) =>
    [...text.replaceAll(COMMENT, "").matchAll(pattern)].map(([, word = ""]) => ({ word, path })),
  );
  expect(found.length).toBeGreaterThan(0);
  return [...new Set(found.filter(({ word }) => !known.includes(word)).map(({ word, path }) => `${word} (${path})`))];
}

test("each condition has its meaning", () => {
  const unknown = findUnknown("operator/controllers", CONDITION_TYPE, [...PROGRESS, ...Object.keys(CONDITIONS)]);
  expect(unknown, `add these to CONDITIONS in ${FILE}, and run make docs`).toEqual([]);
});

test("each reason of Ready has its meaning", () => {
  const unknown = findUnknown("operator/controllers", READY_REASON, Object.keys(READY_REASONS));
  expect(unknown, `add these to READY_REASONS in ${FILE}, and run make docs`).toEqual([]);
});

test("each other reason and each event has its meaning", () => {
  const enums = JSON.stringify(customResourceDefinitions()).match(/"enum":\[[^\]]*\]/g) ?? [];
  const known = [...explained, ...OTHER_WORDS, ...(enums.join().match(/\w+/g) ?? [])];
  const unknown = [
    ...findUnknown("operator/controllers", CAMEL_CASE, known),
    ...findUnknown("operator/api", REASON_FIELD, explained),
  ];
  const remedy = `in ${FILE}, add these to CONDITIONS, READY_REASONS or EVENTS (OTHER_WORDS if users never see them), and run make docs`;
  expect(unknown, remedy).toEqual([]);
});

test("each that is explained is in the source", () => {
  const sources = readSources(["operator/controllers", "operator/api"]);
  const gone = explained.filter((word) => !sources.some(({ text }) => text.includes(`"${word}"`)));
  expect(gone, `remove these from ${FILE}, and run make docs`).toEqual([]);
});
