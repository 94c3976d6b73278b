/** The releases that the current version must stay compatible with. make-release.ts creates a directory here for each of them. */

import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";

/** The commit of each release, oldest first. */
export const RELEASES: readonly string[] = ["a8365fb", "40b0731", "9e146d74", "b02eef9f", "1636d83f", "f98ead51"];

export const NEWEST_RELEASE: string = RELEASES.at(-1) as string;

/** The oldest and the newest release that have this file. CI opens their data directories, archives and standbys. */
export function outerReleasesWith(name: string): readonly string[] {
  return releasesWith(name).filter((release) => !middleReleasesWith(name).includes(release));
}

/** Returns the releases that have this file, except the oldest and the newest. Only the nightly run tests these. */
export function middleReleasesWith(name: string): readonly string[] {
  return releasesWith(name).slice(1, -1);
}

/** Releases that have this file or directory. */
export function releasesWith(name: string): readonly string[] {
  const found = RELEASES.filter((release) => existsSync(releasePath(release, name)));
  if (found.length === 0) throw new Error(`no release in test/releases/ has ${name}`);
  return found;
}

export function releasePath(release: string, name: string): string {
  return join(import.meta.dirname, release, name);
}

/** The highest feature level that the release knows. */
export function levelOf(release: string): number {
  const [, level] =
    /^format feature-level (\d+)$/m.exec(readFileSync(releasePath(release, "surface.txt"), "utf8")) ?? [];
  if (level === undefined) throw new Error(`the surface of ${release} has no feature level`);
  return Number(level);
}
