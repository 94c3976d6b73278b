/** docs/operations/troubleshoot.md has a row for each reason that the operator gives when Ready is not true, and for no other. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { readSources } from "../support/tidy/source-files.ts";

const TEXT = readFileSync(join(import.meta.dirname, "../../docs/operations/troubleshoot.md"), "utf8");
const TABLE = [...TEXT.matchAll(/\n\| reason of Ready .*\n\|[-|]+\n((?:\|.*\n)+)/g)].map(([, rows]) => rows).join("");
const reported = TABLE.split("\n").flatMap((row) =>
  [...(row.split("|")[1] ?? "").matchAll(/`(\w+)`/g)].map(([, name]) => name),
);

/** Finds the reasons in the source: the first argument of `waitFor`, `retry` and `fail` (core/task.ts), and the faults of pods. */
const GIVEN = /\b(?:waitFor|retry|fail)\(\s*"(\w+)"/g;
const OF_PODS = /\breason: "(\w+)"/g;

const sources = readSources(["operator"]);

test("each reason is explained", () => {
  const given = sources.flatMap(({ path, text }) => [
    ...text.matchAll(GIVEN),
    ...(path.endsWith("/diagnose-pods.ts") ? text.matchAll(OF_PODS) : []),
  ]);
  const reasons = new Set(given.map(([, reason]) => reason));
  expect(reasons.size).toBeGreaterThan(30);
  expect([...reasons].filter((reason) => !reported.includes(reason))).toEqual([]);
});

test("the operator can give each reason that is explained", () => {
  expect(reported.filter((reason) => !sources.some(({ text }) => text.includes(`"${reason}"`)))).toEqual([]);
});
