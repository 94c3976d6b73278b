import { expect, test } from "vitest";
import { isMet, probeVersion } from "./prerequisites.ts";

test.each([
  ["echo cargo 1.100.1 2026-11-25", "1.100", true],
  ["echo cargo 1.99.0 2026-11-25", "1.100", false],
  ["echo go version go1.27 linux/amd64", "1.27", true],
  ["echo 25.0.3", "25", true],
  ["echo 12", "16", false],
  ["false", "16", false],
])("the probe of `%s` for version %s answers %s", (command, oldest, expected) => {
  expect(isMet(["a tool", probeVersion(command, oldest)])).toBe(expected);
});
