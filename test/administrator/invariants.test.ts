import { expect, test } from "vitest";
import { findMissingConsent, type StartFacts } from "./invariants.ts";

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
