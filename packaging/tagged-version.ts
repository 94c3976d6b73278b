/** Decides whether a checkout may be released: it is clean, and its tag agrees with every file that states the version. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";
import { CHARTS, PackagingError, readVersion, run } from "./checkout.ts";

/** Returns the version, without the tag's `v`. @throws PackagingError that lists what is wrong. */
export function readTaggedVersion(root: string): string {
  const changes = run("git", ["status", "--porcelain", "--untracked-files=normal"], root).trimEnd();
  if (changes !== "") throw new PackagingError(`the tree is not clean. Commit or remove these changes:\n${changes}`);
  const tags = run("git", ["tag", "--points-at", "HEAD", "--list", "v[0-9]*"], root).split("\n").filter(Boolean);
  const expected = `v${readVersion(root)}`;
  const tag = tags.includes(expected) ? expected : tags[0];
  if (tag === undefined)
    throw new PackagingError(`HEAD has no version tag. Check one out, or run: git tag ${expected}`);

  const version = tag.slice(1);
  const read = (path: string): string => readFileSync(join(root, path), "utf8");
  const inCharts = Object.keys(CHARTS).flatMap((name) => {
    const path = `charts/${name}/Chart.yaml`;
    const chart = parse(read(path)) as Readonly<Record<string, unknown>>;
    return ["version", "appVersion"].map((field) => [`the ${field} in ${path}`, chart[field]] as const);
  });
  const [heading = "", newest] = /^## (\S+).*$/m.exec(read("CHANGELOG.md")) ?? [];
  const stated = {
    "package.json": readVersion(root),
    "package-lock.json": (JSON.parse(read("package-lock.json")) as { readonly version: string }).version,
    ...Object.fromEntries(inCharts),
    "the first section of CHANGELOG.md": newest,
  };
  const problems = Object.entries(stated)
    .filter(([, value]) => value !== version)
    .map(([place, value]) => `${place} says ${value ?? "nothing"}`);
  if (/unreleased/i.test(heading)) problems.push(`CHANGELOG.md says "${heading}": write the release's date there`);
  if (problems.length > 0) throw new PackagingError(`the tag is ${tag}, but\n- ${problems.join("\n- ")}`);
  return version;
}
