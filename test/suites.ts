/** Assigns each test file to a project of vitest. Paths are relative to the repository's root. */

import { globSync, readFileSync } from "node:fs";
import { join, matchesGlob } from "node:path";

const ROOT = join(import.meta.dirname, "..");

/** Matches a test file that needs a program, root or Linux. Such a file has a guard, or starts redis-server. */
const NEEDS_TOOLS = /\.(runIf|skipIf)\(|\b(RedisServer|startRedis)\b|\/side-by-side\.ts"/;

/** These files need no tools, but take too long for `make test`, which has quicker tests for each of their subjects. */
const SLOW = [
  "backup/{archive/prune-days,archiver/checks/archive-guard}",
  "backup/restore/{partial-restore,run-restore}",
  "cold-data/*",
  "console/server/cluster-views",
  "fuzz/{http,peer}",
  "node/calls/{forwarding/forwarding-server,multi-slot/large-values,replies/reply-gate,scripts/sliced-call}",
  "node/clients/{client-limits,connection/client-memory,io/existing-suites,leaderless-slots}",
  "node/commands/{keys/dump-room,many-arguments}",
  "node/engine/{ordered/key-scan,store/disk-store,trees/list-tree}",
  "node/{member/manager-agent,peers/peer-link,program/replace-data,program/run-node,status/table-metrics}",
  "node/quota/{ceiling,evictor,victim-search}",
  "node/shard/{hash/slot-hash,long-runs/long-write,long-runs/stepped-run,write-buffers}",
  "node/storage/{lost-files,space/real-files}",
  "operator/manager/{consensus/reconciler,manager,moves/move-writes,moves/mover,moves/node-steps}",
  "packaging/tagged-version",
  "releases/{archives,released-forms,released-nodes}",
  "sim/{cuts,large,narrow-links,ordered-keys,restored-metadata,stories}",
].map((pattern) => `test/${pattern}.test.ts`);

/** A file belongs to the first project whose predicate accepts it. */
const PROJECTS = {
  long: matches(
    "test/{sweep,stops,prometheus,image,flux,cloud,object-stores}/**",
    "test/{migration/migration,programs/logins,standby/standby}.test.ts",
    "test/releases/{older-releases,archived-upgrade}.test.ts",
    "test/packaging/{installed-from-git,whole-release}.test.ts",
  ),
  cluster: matches("test/cluster/**"),
  kube: matches("test/kube/**"),
  // The cluster of real processes that `make test` runs. It needs no tools.
  local: matches("test/e2e/local-cluster.test.ts"),
  e2e: matches("test/e2e/**", "test/administrator/seeds.test.ts"),
  slow: (file: string) => matches(...SLOW)(file) || NEEDS_TOOLS.test(readFileSync(join(ROOT, file), "utf8")),
  quick: () => true,
} satisfies Record<string, (file: string) => boolean>;

export type ProjectName = keyof typeof PROJECTS;

function matches(...patterns: readonly string[]): (file: string) => boolean {
  return (file) => patterns.some((pattern) => matchesGlob(file, pattern));
}

export function listTestFiles(): ReadonlyMap<ProjectName, string[]> {
  const names = Object.keys(PROJECTS) as ProjectName[];
  const files = globSync("test/**/*.test.ts", { cwd: ROOT, exclude: ["**/node_modules"] }).sort();
  return Map.groupBy(files, (file) => names.find((name) => PROJECTS[name](file)) ?? "quick");
}
