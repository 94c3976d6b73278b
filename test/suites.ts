/** Assigns each test file to a project of vitest. Paths are relative to the repository's root. */

import { globSync, readFileSync } from "node:fs";
import { join, matchesGlob } from "node:path";

const ROOT = join(import.meta.dirname, "..");

/** Matches a test file that needs a program, root or Linux. Such a file has a guard, or starts redis-server. */
const NEEDS_TOOLS = /\.(runIf|skipIf)\(|\b(RedisServer|startRedis)\b|\/side-by-side\.ts"/;

/** The files that need no tools, but take too long for `make test`. Add a file if it takes more than about two seconds. */
const SLOW = readFileSync(join(ROOT, "test/slow-files.txt"), "utf8").trim().split("\n");

/**
 * The files that the nightly part `repetitions` runs instead of CI. They repeat at length what a quicker test in CI also checks.
 * Move a file here only if its feature keeps such a test.
 */
export const REPETITIONS: readonly string[] = [
  "administrator/seeds",
  "e2e/archived-drain",
  "e2e/backup-s3",
  "e2e/catch-up",
  "e2e/disk-full",
  "e2e/flipped-bits",
  "e2e/lost-metadata",
  "e2e/memory",
  "e2e/memory-limit",
  "e2e/restore",
  "e2e/restore-backup",
  "e2e/retired-nodes",
  "e2e/runbooks",
  "e2e/scaling",
  "e2e/swarm",
  "e2e/verify",
  "e2e/warm-hand-overs",
  "kube/chart",
  "node/commands/many-arguments",
  "sim/ordered-keys",
].map((name) => `test/${name}.test.ts`);

/** A file belongs to the first project whose predicate accepts it. */
const PROJECTS = {
  long: matches(
    ...REPETITIONS,
    "test/{sweep,stops,prometheus,image,flux,cloud,object-stores,load-balancers}/**",
    "test/{migration/migration,programs/logins,standby/standby}.test.ts",
    "test/releases/archived-upgrade.test.ts",
    "test/packaging/{installed-from-git,whole-release}.test.ts",
  ),
  cluster: matches("test/cluster/**"),
  kube: matches("test/kube/**"),
  // The cluster of real processes that `make test` runs. It needs no tools.
  local: matches("test/e2e/local-cluster.test.ts"),
  e2e: matches("test/e2e/**"),
  slow: (file: string) => SLOW.includes(file) || NEEDS_TOOLS.test(readFileSync(join(ROOT, file), "utf8")),
  quick: () => true,
} satisfies Record<string, (file: string) => boolean>;

export type ProjectName = keyof typeof PROJECTS;

function matches(...patterns: readonly string[]): (file: string) => boolean {
  return (file) => patterns.some((pattern) => matchesGlob(file, pattern));
}

export function listTestFiles(): ReadonlyMap<ProjectName, string[]> {
  const names = Object.keys(PROJECTS) as ProjectName[];
  const files = globSync("test/**/*.test.ts", { cwd: ROOT, exclude: ["**/node_modules"] }).sort();
  const missing = [...SLOW, ...REPETITIONS].filter((file) => !files.includes(file));
  if (missing.length > 0)
    throw new Error(`test/slow-files.txt or test/suites.ts names missing files: ${missing.join(", ")}`);
  return Map.groupBy(files, (file) => names.find((name) => PROJECTS[name](file)) ?? "quick");
}
