/** Assigns each test file to a project of vitest. Paths are relative to the repository's root. */

import { globSync, readFileSync } from "node:fs";
import { join, matchesGlob } from "node:path";

const ROOT = join(import.meta.dirname, "..");

/** Matches a test file that needs a program, root or Linux. Such a file has a guard, or starts redis-server. */
const NEEDS_TOOLS = /\.(runIf|skipIf)\(|\b(RedisServer|startRedis)\b|\/side-by-side\.ts"/;

/** The files that need no tools, but take too long for `make test`. Add a file if it takes more than about two seconds. */
const SLOW = readFileSync(join(ROOT, "test/slow-files.txt"), "utf8").trim().split("\n");

/**
 * The files that the nightly part `repetitions` runs instead of CI, each with the test that owns its guarantee in CI.
 * They repeat at length, or on real processes, what that test checks. Move a file here only if it has such an owner.
 */
const OWNERS: Readonly<Record<string, string>> = {
  "administrator/seeds": "e2e/migration",
  "differential/write-buffers": "node/shard/write-buffers",
  "e2e/archived-drain": "operator/manager/moves/archived-moves",
  "e2e/backup-s3": "backup/store/s3-store",
  "e2e/catch-up": "node/replication/data-plane-replication",
  "e2e/clean-stop": "e2e/synchronous-tables",
  "e2e/compression": "node/engine/rocksdb/rocksdb-store",
  "e2e/console-layout": "e2e/console",
  "e2e/declared-order": "e2e/ordered-keys",
  "e2e/disk-full": "e2e/disk-status",
  "e2e/emptied-volume": "node/node",
  "e2e/flipped-bits": "node/storage/damaged-block",
  "e2e/kept-passwords": "operator/manager/core/desired-state",
  "e2e/large-values": "node/calls/multi-slot/large-values",
  "e2e/live-options": "node/member/live-options",
  "e2e/lost-metadata": "operator/manager/recovery/rebuilder",
  "e2e/memory": "e2e/full-cache",
  "e2e/memory-limit": "e2e/full-cache",
  "e2e/restore": "sim/restored-metadata",
  "e2e/restore-backup": "backup/restore/run-restore",
  "e2e/restored-tables": "e2e/local-backup",
  "e2e/retired-nodes": "node/program/run-node",
  "e2e/runbooks": "e2e/local-backup",
  "e2e/scaling": "e2e/quickstart",
  "e2e/swarm": "sim/cluster",
  "e2e/table-gate": "node/clients/dispatch/restore-gate",
  "e2e/tables": "e2e/application",
  "e2e/tour": "e2e/quickstart",
  "e2e/users": "e2e/application",
  "e2e/verify": "node/shard/hash/slot-hash",
  "e2e/warm-hand-overs": "sim/warming",
  "e2e/watching": "e2e/console",
  "kube/chart": "chart/templates",
  "kube/gitops/helm-wait": "operator/controllers/core/conditions",
  "kube/operator/backup": "operator/controllers/backup/core/plan-restore",
  "kube/operator/bad-input": "operator/controllers/core/spec-fault",
  "kube/operator/budgets": "operator/controllers/pods/core/node-budget",
  "kube/operator/certificates": "operator/controllers/tls/core/plan-certificates",
  "kube/operator/change": "operator/controllers/cluster/core/plan-cluster",
  "kube/operator/dead-ends": "operator/controllers/cluster/core/settle-spec",
  "kube/operator/external-access": "operator/controllers/cluster/core/external-addresses",
  "kube/operator/external-etcd": "operator/manager/store/etcd-store",
  "kube/operator/generated-certificate": "operator/controllers/tls/core/generated-certificate",
  "kube/operator/inherited-metadata": "operator/controllers/cluster/core/plan-inheritance",
  "kube/operator/intents": "kube/operator/hands",
  "kube/operator/lost-machine": "operator/controllers/volumes/volume-replacer",
  "kube/operator/machines": "operator/manager/core/locations",
  "kube/operator/monitoring": "operator/controllers/cluster/monitoring-reconciler",
  "kube/operator/quota": "operator/controllers/core/quotas",
  "kube/operator/scale": "operator/controllers/pods/node-stepper",
  "kube/operator/scale-out": "operator/controllers/pods/core/scale-out",
  "kube/operator/standby": "operator/controllers/standby/replicator-reconciler",
  "kube/operator/status": "operator/controllers/status/core/cluster-status",
  "kube/operator/users": "operator/controllers/table/core/plan-users",
  "kube/operator/volume-replacement": "operator/controllers/replacement/core/plan-replacement",
  "kube/plugin": "operator/plugin/plugin-program",
  "kube/runtime/faults": "operator/kube/reflector",
  "kube/teams": "kube/operator/deliveries",
  "node/clients/io/existing-suites": "e2e/io-threads",
  "node/commands/many-arguments": "node/calls/scheduling/stepped-commands",
  "releases/all-releases": "releases/released-nodes",
  "sim/large": "sim/cluster",
  "sim/more-seeds": "sim/cluster",
  "sim/ordered-keys": "e2e/ordered-keys",
};

const fileOf = (name: string): string => `test/${name}.test.ts`;
export const REPETITIONS: readonly string[] = Object.keys(OWNERS).map(fileOf);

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
  const absent = Object.values(OWNERS).filter(
    (owner) => !files.includes(fileOf(owner)) || PROJECTS.long(fileOf(owner)),
  );
  if (absent.length > 0) throw new Error(`test/suites.ts names owners that CI does not run: ${absent.join(", ")}`);
  return Map.groupBy(files, (file) => names.find((name) => PROJECTS[name](file)) ?? "quick");
}
