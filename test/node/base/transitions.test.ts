import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import {
  hasTransition,
  PREVIOUS_RELEASE,
  THIS_RELEASE,
  TRANSITIONS,
  type Transition,
} from "../../../node/base/transitions.ts";
import { readSources } from "../../support/tidy/source-files.ts";

const { version } = JSON.parse(readFileSync(join(import.meta.dirname, "../../../package.json"), "utf8"));
/** The release in development. Its patch releases and pre-releases have the same transitions. */
const DEVELOPED = version.replace(/^(\d+\.\d+)\..*/, "$1.0");
const ROWS: readonly { name: string; introducedIn: string }[] = TRANSITIONS;

test("this release is the one in development, and follows the previous one", () => {
  expect(THIS_RELEASE.version).toBe(DEVELOPED);
  expect(THIS_RELEASE.featureLevel).toBe(PREVIOUS_RELEASE.featureLevel + 1);
  expect(THIS_RELEASE.peerProtocol).toBe(PREVIOUS_RELEASE.peerProtocol + 1);
});

test("no transition is older than the release in development", () => {
  const outdated = ROWS.filter(({ introducedIn }) => introducedIn !== DEVELOPED);
  expect(outdated, "delete these rows, and the old behaviour that they keep").toEqual([]);
});

test("the program asks for every transition", () => {
  const sources = readSources(["node", "operator", "backup", "migrate", "console", "bin"]);
  const askers = sources.filter(({ code }) => /(?<!function )\bhasTransition\(/.test(code));
  expect(ROWS.filter(({ name }) => !askers.some(({ text }) => text.includes(`"${name}"`)))).toEqual([]);
});

test.each([
  [{ featureLevel: PREVIOUS_RELEASE.featureLevel }, false],
  [{ featureLevel: THIS_RELEASE.featureLevel }, true],
  [{ peerProtocol: PREVIOUS_RELEASE.peerProtocol }, false],
  [{ peerProtocol: THIS_RELEASE.peerProtocol }, true],
  [{ version: PREVIOUS_RELEASE.version }, false],
  [{ version: PREVIOUS_RELEASE.version.replace(/0$/, "12") }, false],
  [{ version: `${THIS_RELEASE.version}-rc.1` }, true],
  [{ version: THIS_RELEASE.version }, true],
  [{ version: "1.0.0" }, true],
])("%o has the transitions: %s", (party, expected) => {
  // The list is empty at the start of a release, and the name does not affect the result.
  expect(hasTransition(party, "any" as Transition)).toBe(expected);
});
