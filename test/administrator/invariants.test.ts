import { expect, test } from "vitest";
import type { Contents } from "../migration/checker.ts";
import { demandMirror, findMissingConsent, type StartFacts } from "./invariants.ts";

const RESUME = { hasOtherSource: false, wasUsedMeanwhile: false, hasReading: true };

test.each<[Partial<StartFacts>, boolean]>([
  [{}, false],
  [{ hasKeys: false }, true],
  [{ deletesExtra: true }, true],
  [{ deletesExtra: true, usedBy: "an application" }, false],
  [{ overwrites: true, usedBy: "an application" }, true],
  [{ resume: RESUME }, true],
  [{ resume: { ...RESUME, hasOtherSource: true } }, false],
  [{ resume: { ...RESUME, wasUsedMeanwhile: true } }, false],
  [{ resume: { ...RESUME, wasUsedMeanwhile: true, hasReading: false } }, true],
  [{ resume: { ...RESUME, hasReading: false }, usedBy: "an application" }, false],
])("a start with %j has consent: %s", (facts, hasConsent) => {
  const missing = findMissingConsent({ hasKeys: true, deletesExtra: false, overwrites: false, ...facts });
  expect(missing === undefined).toBe(hasConsent);
});

/** Builds the contents of a database from a string. Each character is the value of one key, and a dash is a missing key. */
function contentsOf(values: string): Contents {
  const entries = [...values].map(
    (value, index) => [`0 key:${index}`, { type: "string", value, expiresAtMs: Number.POSITIVE_INFINITY }] as const,
  );
  return new Map(entries.filter(([, { value }]) => value !== "-"));
}

function judge(before: string, after: string, isForeign = true): void {
  const contents = { wanted: contentsOf("aaaaaaaa"), before: contentsOf(before), after: contentsOf(after) };
  demandMirror({ ...contents, isForeign: () => isForeign, isChanged: () => false });
}

test("finish may miss another client's write only if neither the counts nor a sample show it", () => {
  judge("xxxx--aa", "aaaaaaaa");
  judge("xaaaaaaa", "xaaaaaaa");
  expect(() => judge("xaaaaaaa", "xaaaaaaa", false)).toThrow("nobody else");
  expect(() => judge("xxaaaaaa", "xaaaaaaa")).toThrow("repaired only 1");
  expect(() => judge("-aaaaaaa", "-aaaaaaa")).toThrow("counts");
  expect(() => judge("aaaaaaaax", "aaaaaaaax")).toThrow("counts");
  expect(() => judge("xxxxaaaa", "xxxxaaaa")).toThrow("any sample");
});
