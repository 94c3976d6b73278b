/**
 * Installs each client library's test suite into the test cache, and runs it. The suites' code is not part of this repository.
 */

import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { installFolder, type Recipe, TOOLCHAINS, venvStepOf } from "../apps/languages.ts";
import { cacheFolder } from "../support/conda.ts";
import { type Expectation, type Outcome, REDIS_OM, REDIS_PY } from "./expectations.ts";

export interface Suite {
  readonly language: keyof typeof RECIPES;
  /** The RESP versions to test. With "default", redis-py speaks RESP3 and converts the replies to their RESP2 shapes. */
  readonly protocols: readonly string[];
  /** The minimum number of tests that must run. Fewer would mean that test discovery missed some. */
  readonly minCount: number;
  readonly expectations: readonly Expectation[];
  /** Builds the command line that runs the suite. Throws if a prerequisite is missing. */
  readonly command: (url: string, protocol: string) => readonly string[];
}

const RUN_LIMIT_MS = 600_000;

/** Downloads and unpacks redis-py's source distribution, because only that contains its tests. */
const UNPACK_REDIS_PY = [
  "rm -rf redis-py redis-*.tar.gz",
  "venv/bin/pip download -q --no-deps --no-binary redis $(grep '^redis==' requirements.txt)",
  "mkdir redis-py",
  "tar xzf redis-*.tar.gz -C redis-py --strip-components 1",
].join(" && ");

/** redis-om depends on redisvl, whose recent releases refuse Python 3.15. */
const PYTHON = `python${readFileSync(join(import.meta.dirname, "python/.python-version"), "utf8").trim()}`;

const RECIPES = {
  python: {
    needs: [`${PYTHON} with venv`, `${PYTHON} -c 'import ensurepip'`],
    steps: [venvStepOf(PYTHON), [/requirements/, UNPACK_REDIS_PY]],
  },
  javascript: TOOLCHAINS.javascript,
} satisfies Record<string, Recipe>;

const PYTEST = ["venv/bin/python", "-m", "pytest", "-q", "--tb=short", "-p", "outcomes", "-p", "no:cacheprovider"];
const REDIS_PY_FILES = ["", "test_asyncio/"].flatMap((folder) =>
  ["json", "bloom"].map((type) => `redis-py/tests/${folder}test_${type}.py`),
);
/** Excludes the tests in test_bloom.py for the RedisBloom types that Pika lacks. */
const ONLY_OUR_TYPES = "not (test_cf_ or test_cms or test_topk or test_tdigest)";

function findCheckout(): string {
  const path = process.env.NODE_REDIS;
  if (path) return resolve(path);
  throw new Error("its npm packages have no specs: set NODE_REDIS to a checkout of it, or leave it out with SUITES");
}

export const SUITES: Readonly<Record<string, Suite>> = {
  "redis-py": {
    language: "python",
    protocols: ["2", "3", "default"],
    minCount: 180,
    expectations: REDIS_PY,
    command: (url, protocol) => [
      ...[...PYTEST, ...REDIS_PY_FILES, "-k", ONLY_OUR_TYPES, `--redis-url=${url}`, `--redis-mod-url=${url}`],
      ...(protocol === "default" ? [] : [`--protocol=${protocol}`]),
    ],
  },
  "node-redis": {
    language: "javascript",
    protocols: ["2", "3"],
    minCount: 40,
    expectations: [],
    command: (url, protocol) => [process.execPath, "run-specs.js", findCheckout(), url, protocol],
  },
  "redis-om": {
    language: "python",
    protocols: ["2", "default"],
    minCount: 9,
    expectations: REDIS_OM,
    command: (url, protocol) => [
      ...["env", `REDIS_OM_URL=${url}${protocol === "default" ? "" : `?protocol=${protocol}`}`],
      ...[...PYTEST, "test_redis_om.py"],
    ],
  },
};

const folderOf = ({ language }: Suite) => join(cacheFolder(), "module-suites", language);

export function installSuite(suite: Suite, say: (text: string) => void): void {
  const source = join(import.meta.dirname, suite.language);
  installFolder(RECIPES[suite.language], { source, folder: folderOf(suite) }, say);
}

/** Runs a suite and returns its outcomes. Throws with the runner's output if fewer than `minCount` tests ran. */
export function runSuite(suite: Suite, url: string, protocol: string): Outcome[] {
  const [program = "", ...args] = suite.command(url, protocol);
  const scratch = mkdtempSync(join(tmpdir(), "pika-suite-"));
  const path = join(scratch, "outcomes.json");
  try {
    const { status, error, stdout, stderr } = spawnSync(program, args, {
      cwd: folderOf(suite),
      encoding: "utf8",
      timeout: RUN_LIMIT_MS,
      maxBuffer: 64 * 2 ** 20,
      env: { ...process.env, OUTCOMES: path },
    });
    // pytest exits with 1 if tests have failed.
    const hasEnded = (status === 0 || status === 1) && existsSync(path);
    const outcomes: Outcome[] = hasEnded ? JSON.parse(readFileSync(path, "utf8")) : [];
    if (outcomes.length >= suite.minCount) return outcomes;
    throw new Error(`only ${outcomes.length} tests have run (${error ?? `exit status ${status}`})\n${stdout}${stderr}`);
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
}
