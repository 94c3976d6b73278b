/** The releases whose stored data the current version must open. make-release.ts creates a directory here for each of them. */

import { existsSync } from "node:fs";
import { join } from "node:path";

/** The commit of each release, oldest first. */
export const RELEASES: readonly string[] = [
  "a8365fb",
  "40b0731",
  "9e146d74",
  "b02eef9f",
  "1636d83f",
  "f98ead51",
  "4929c7fc",
  "c1f3b936",
];

export const NEWEST_RELEASE: string = RELEASES.at(-1) as string;

/** The releases whose programs tests run: 0.5.0, which stands for those that are too old for a rolling upgrade, and the newest. */
export const RUN_RELEASES: readonly string[] = ["1636d83f", NEWEST_RELEASE];

/** Releases that have this file or directory. */
export function releasesWith(name: string): readonly string[] {
  const found = RELEASES.filter((release) => existsSync(releasePath(release, name)));
  if (found.length === 0) throw new Error(`no release in test/releases/ has ${name}`);
  return found;
}

export function releasePath(release: string, name: string): string {
  return join(import.meta.dirname, release, name);
}

/** The highest feature level that the release knows. Each release has added one. */
export function levelOf(release: string): number {
  if (!RELEASES.includes(release)) throw new Error(`${release} is not listed in test/releases/releases.ts`);
  return RELEASES.indexOf(release) + 1;
}
