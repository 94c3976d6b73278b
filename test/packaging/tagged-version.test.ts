import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, test } from "vitest";
import { run } from "../../packaging/checkout.ts";
import { readTaggedVersion } from "../../packaging/tagged-version.ts";
import { makeFolder } from "../support/temporary-folder.ts";

const CHART = "charts/pika-operator/Chart.yaml";
const CLUSTER_CHART = "charts/pika/Chart.yaml";
const FILES = {
  "package.json": '{"version": "1.2.3"}',
  "package-lock.json": '{"version": "1.2.3"}',
  [CHART]: "version: 1.2.3\nappVersion: 1.2.3\n",
  [CLUSTER_CHART]: "version: 1.2.3\nappVersion: 1.2.3\n",
  "CHANGELOG.md": "# Changelog\n## 1.2.3 (2030-01-02)\n## 1.2.2 (2030-01-01)\n",
};

function createCheckout(changes: Readonly<Record<string, string>>, tags: readonly string[] = ["v1.2.3"]): string {
  const root = makeFolder();
  for (const [path, text] of Object.entries({ ...FILES, ...changes })) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
  const settings = ["user.name=test", "user.email=test@example.com", "commit.gpgSign=false", "tag.gpgSign=false"];
  for (const args of [["init"], ["add", "."], ["commit", "-m", "files"], ...tags.map((tag) => ["tag", tag])])
    run("git", [...settings.flatMap((setting) => ["-c", setting]), ...args], root);
  return root;
}

test("a clean checkout of a tag gives its version, also beside other tags", () => {
  expect(readTaggedVersion(createCheckout({}, ["v1.2.0-rc.1", "v1.2.3", "stable"]))).toBe("1.2.3");
});

test.each(["CHANGELOG.md", "untracked.ts"])("a change of %s is refused", (path) => {
  const root = createCheckout({});
  writeFileSync(join(root, path), "changed");
  expect(() => readTaggedVersion(root)).toThrow(new RegExp(`not clean.*${path}`, "s"));
});

test("a commit without a version tag is refused", () => {
  expect(() => readTaggedVersion(createCheckout({}, ["stable"]))).toThrow("git tag v1.2.3");
});

test.each([
  ["package.json", '{"version": "1.2.4"}', "package.json says 1.2.4"],
  ["package-lock.json", '{"version": "1.2.2"}', "package-lock.json says 1.2.2"],
  [CHART, "version: 1.2.2\nappVersion: 1.2.3\n", `the version in ${CHART} says 1.2.2`],
  [CLUSTER_CHART, "version: 1.2.2\nappVersion: 1.2.3\n", `the version in ${CLUSTER_CHART} says 1.2.2`],
  [CHART, "version: 1.2.3\n", `the appVersion in ${CHART} says nothing`],
  ["CHANGELOG.md", "## 1.2.30\n## 1.2.3\n", "the first section of CHANGELOG.md says 1.2.30"],
  ["CHANGELOG.md", "## 1.2.3 (unreleased)\n", 'CHANGELOG.md says "## 1.2.3 (unreleased)"'],
])("a tag that differs from %s is refused", (path, text, problem) => {
  expect(() => readTaggedVersion(createCheckout({ [path]: text }))).toThrow(`the tag is v1.2.3, but\n- ${problem}`);
});
