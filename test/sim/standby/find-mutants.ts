/**
 * `make sim PART=standby-mutants`: patches in each bug of mutants.ts, or only the one in MUTANT, and fails unless it is detected.
 */

import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { present } from "../../../node/base/assert.ts";
import { MUTANTS } from "./mutants.ts";

const FINDERS = {
  simulation: ["test/sim/standby/run.ts"],
  "real parts": ["node_modules/vitest/vitest.mjs", "run", "test/backup/standby/real-parts.test.ts"],
};

for (const name of process.env.MUTANT ? [process.env.MUTANT] : Object.keys(MUTANTS)) {
  const { finder, foundBy } = present(MUTANTS[name], `the mutant ${name}`);
  const { status, stdout, stderr } = spawnSync(process.execPath, FINDERS[finder], {
    cwd: join(import.meta.dirname, "../../.."),
    env: { ...process.env, MUTANT: name, NODE_OPTIONS: `--import=${import.meta.resolve("./plant-mutant.ts")}` },
    encoding: "utf8",
  });
  const output = stdout + stderr;
  const finding = status === 0 ? undefined : output.split("\n").find((line) => foundBy.test(line));
  process.stdout.write(finding === undefined ? `${name}: NOT FOUND\n${output}` : `${name}: found, ${finding.trim()}\n`);
  if (finding === undefined) process.exitCode = 1;
}
