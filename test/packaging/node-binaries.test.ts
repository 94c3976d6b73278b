/** Dependabot updates only the one Node binary in package.json that is not an alias. These tests fail until the others follow it. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";

const { optionalDependencies } = JSON.parse(readFileSync(join(import.meta.dirname, "../../package.json"), "utf8"));
const versionOf = (platform: string): string => optionalDependencies[`node-bin-${platform}`].split("@").at(-1);

/** The platforms' packages are not all published for each release. This is the newest of each, by the version that Dependabot sees. */
const NEWEST: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  "26.15.0": { "darwin-x64": "26.10.0", "linux-arm64": "26.15.1", "linux-x64": "26.15.1" },
};

const ALIASED = Object.entries<string>(optionalDependencies).flatMap(([name, wanted]) =>
  wanted.startsWith("npm:") ? name.replace("node-bin-", "") : [],
);

test("every aliased binary has the version of the one that Dependabot updates, or the newest that was published then", () => {
  const watched = versionOf("darwin-arm64");
  expect(ALIASED).toContain("linux-x64");
  expect(ALIASED.map((platform) => [platform, versionOf(platform)])).toEqual(
    ALIASED.map((platform) => [platform, NEWEST[watched]?.[platform] ?? watched]),
  );
});
