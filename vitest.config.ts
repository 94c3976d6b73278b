import { join } from "node:path";
import { defineConfig, type TestProjectInlineConfiguration } from "vitest/config";
import { listTestFiles, type ProjectName } from "./test/suites.ts";
import { hangLimitMs, seedOr, USUAL_SEED } from "./test/support/random-budget.ts";
import { BUILT_PIKA } from "./test/support/runner/built-program.ts";
import { ClosingLine } from "./test/support/runner/closing-line.ts";
import { CommandCoverage } from "./test/support/runner/command-coverage.ts";
import { SlowFirst } from "./test/support/runner/slow-first.ts";

/** Each run tries the same random cases, so that only a change can make a test fail. `make nightly` tries new seeds. */
const seed = seedOr(USUAL_SEED);

// Workers, and the programs that tests start, keep what Node compiled in the same place as bin/pika does.
process.env.NODE_COMPILE_CACHE ??= join(import.meta.dirname, "node_modules/.cache/pika");

/**
 * Workers parse the API server's JSON all the time, or make large buffers. By default V8 marks their whole heap for every
 * 64 MB of new buffers, which is a fifth of the CPU of the unit tests.
 */
const FEWER_COLLECTIONS = [
  "--max-semi-space-size=64",
  "--initial-old-space-size=1024",
  "--external-memory-accounted-in-global-limit",
];

const FAILURE_LOGS = "test/support/runner/failure-logs.ts";
const ON_BUILT_PROGRAM = { globalSetup: ["test/support/runner/built-program.ts"], env: { TEST_PROGRAM: BUILT_PIKA } };
const ON_PROCESSES = { testTimeout: 180_000, hookTimeout: 180_000, ...ON_BUILT_PROGRAM };

/** Unit tests share their workers, which saves most of the time for imports. */
const UNIT = {
  isolate: false,
  provide: { seed },
  setupFiles: [FAILURE_LOGS, "test/support/runner/unit-setup.ts"],
  testTimeout: hangLimitMs(),
};

const files = listTestFiles();

function project(name: ProjectName, options: TestProjectInlineConfiguration["test"]): TestProjectInlineConfiguration {
  // Node runs the sources itself, as it does in a checkout. Vite would transform each file and turn each use of an import into a call.
  const experimental = { viteModuleRunner: false, nodeLoader: false };
  // By default `expect.poll` gives up after a second, which a busy machine may take for anything.
  const limits = { testTimeout: 60_000, hookTimeout: 60_000, expect: { poll: { timeout: 25_000 } } };
  const include = files.get(name) ?? [];
  const workers = { pool: "forks", execArgv: FEWER_COLLECTIONS, setupFiles: [FAILURE_LOGS] };
  return { test: { name, include, ...workers, ...limits, experimental, ...options } };
}

export default defineConfig({
  test: {
    reporters: ["default", new ClosingLine(seed), new CommandCoverage(files.get("quick")?.length ?? 0)],
    // Only the nightly part `coverage` switches this on.
    coverage: {
      include: ["{node,operator,backup,migrate,console,bin}/**/*.ts"],
      reporter: ["json-summary", "html"],
    },
    sequence: { sequencer: SlowFirst },
    projects: [
      project("quick", UNIT),
      project("slow", { ...UNIT, ...ON_BUILT_PROGRAM }),
      project("kube", { isolate: false }),
      project("local", ON_PROCESSES),
      project("e2e", ON_PROCESSES),
      // The limits are well above the deadline of a wait, which says what it found where these would not.
      project("cluster", { testTimeout: 480_000, hookTimeout: 480_000, fileParallelism: false }),
      project("long", { testTimeout: 900_000, hookTimeout: 3_600_000, ...ON_BUILT_PROGRAM }),
    ],
  },
});
