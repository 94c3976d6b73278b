import { readdirSync } from "node:fs";
import { expect, test } from "vitest";
import { RELEASES } from "./releases.ts";

test("every release that is kept is in the list", () => {
  const kept = readdirSync(import.meta.dirname, { withFileTypes: true }).filter((entry) => entry.isDirectory());
  expect(kept.map(({ name }) => name).toSorted()).toEqual(RELEASES.toSorted());
});
