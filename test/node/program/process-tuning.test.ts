import { execFileSync } from "node:child_process";
import { getPriority } from "node:os";
import { expect, test } from "vitest";
import { canRun } from "../../support/not-run.ts";

const MIB = 1024 * 1024;
const lacks = process.platform === "linux" ? "" : "it needs Linux";

/** Tunes a new process, and returns the nice values of its V8 threads. */
function readV8Priorities(memoryBytes: number): number[] {
  const script = `
    import { readdirSync, readFileSync } from "node:fs";
    import { getPriority } from "node:os";
    import { SystemClock } from "${new URL("../../../node/base/clock.ts", import.meta.url)}";
    import { tuneProcess } from "${new URL("../../../node/program/process-tuning.ts", import.meta.url)}";
    tuneProcess(new SystemClock(), { memoryBytes: ${memoryBytes}, cacheBytes: 0 });
    const isOfV8 = (id) => readFileSync("/proc/self/task/" + id + "/comm", "utf8").includes("V8");
    console.log(JSON.stringify(readdirSync("/proc/self/task").filter(isOfV8).map((id) => getPriority(Number(id)))));`;
  const output = execFileSync(process.execPath, ["--input-type=module", "--eval", script], { encoding: "utf8" });
  return [...new Set<number>(JSON.parse(output))];
}

test.runIf(canRun("the priorities of threads", lacks))(
  "V8's threads get a lower priority only from 512 MiB of memory on",
  () => {
    expect(readV8Priorities(511 * MIB)).toEqual([getPriority()]);
    expect(readV8Priorities(512 * MIB)).toEqual([Math.min(19, getPriority() + 8)]);
  },
);
