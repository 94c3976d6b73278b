/** `make nightly` (docs/TESTING.md#the-nightly-run). It takes the variables PARTS, RESUME, LENGTH and TEST_SEED. */

import { execFileSync, spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { closeSync, openSync } from "node:fs";
import { join } from "node:path";
import { seedOr } from "../support/random-budget.ts";
import { say } from "../support/say.ts";
import { NightlyRun, type PartResult } from "./nightly-run.ts";
import { selectParts } from "./parts.ts";

const ROOT = join(import.meta.dirname, "../..");
const FOLDER = join(ROOT, ".cache/nightly");
/** Leaves room below 2^31 for consecutive seeds. */
const MAX_SEED = 2 ** 30;

const { PARTS = "", RESUME, LENGTH, MAKEFLAGS: _flags, TEST_SEED: _seed, ...inherited } = process.env;
const length = Number(LENGTH || 1);
if (!(length > 0 && Number.isFinite(length))) throw new Error(`LENGTH is ${LENGTH}, and must be a number above 0`);

async function make(args: readonly string[], logFile: string): Promise<PartResult> {
  say(`make ${args.join(" ")} > ${logFile}`);
  const commit = execFileSync("git", ["describe", "--always", "--dirty"], { cwd: ROOT, encoding: "utf8" }).trim();
  const startMs = performance.now();
  const log = openSync(logFile, "w");
  // With CI=true, a test that this machine cannot run fails instead of being left out.
  const env = { ...inherited, CI: "true", NO_COLOR: "1", KUBECONFIG: undefined };
  const [code] = await once(spawn("make", args, { cwd: ROOT, env, stdio: ["ignore", log, log] }), "exit");
  closeSync(log);
  return { hasPassed: code === 0, commit, seconds: Math.round((performance.now() - startMs) / 1000) };
}

const names = selectParts(PARTS.split(/[\s,]+/).filter((word) => word !== ""));
const run = RESUME
  ? NightlyRun.resume(FOLDER)
  : NightlyRun.begin(FOLDER, { seed: seedOr(randomInt(1, MAX_SEED)), length });
const hasPassed = await run.run(names, make);
for (const line of run.summary()) say(line);
process.exitCode = hasPassed ? 0 : 1;
