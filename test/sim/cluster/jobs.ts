/** Runs seeds of the cluster simulation in a child process. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import type { LargeRun } from "./large/story.ts";
import type { SeedResult } from "./seed.ts";

export interface Job {
  readonly first: number;
  readonly count: number;
  readonly mutant?: string | undefined;
  readonly story?: string | undefined;
  /** Takes the place of a story. */
  readonly large?: LargeRun | undefined;
  /** The trace goes to standard error. */
  readonly isTraced?: boolean;
}

/** A run leaves little behind, so a large heap that is collected rarely and in one go saves most of the collector's work. */
const NODE_FLAGS = [
  "--min-semi-space-size=128",
  "--max-semi-space-size=128",
  "--initial-old-space-size=1024",
  "--external-memory-accounted-in-global-limit",
  "--no-incremental-marking",
  "--single-threaded-gc",
  // Each run recreates all its objects, and compiled code would be dropped with those of the last one.
  "--no-flush-bytecode",
  "--retain-maps-for-n-gc=1000",
  "--invocation-count-for-maglev=50",
];

/** A hundred nodes have ten thousand links, each with its buffers. */
const LARGE_HEAP_FLAGS = ["--initial-old-space-size=4000", "--max-old-space-size=8000"];

/** The process ends when the caller stops reading. */
export async function* runJob(job: Job): AsyncGenerator<SeedResult> {
  const stacks = job.count === 1 ? [] : ["--stack-trace-limit=0"];
  const heap = (job.large?.nodes ?? 0) > 30 ? LARGE_HEAP_FLAGS : [];
  const args = [...NODE_FLAGS, ...heap, ...stacks, `${import.meta.dirname}/worker.ts`, JSON.stringify(job)];
  const child = spawn(process.execPath, args, { stdio: ["ignore", "pipe", "inherit"] });
  const closed = once(child, "close");
  let count = 0;
  try {
    for await (const line of createInterface(child.stdout)) {
      count++;
      yield JSON.parse(line);
    }
    if (count < job.count) throw new Error(`the simulation's process ended in seed ${job.first + count}`);
  } finally {
    child.kill("SIGKILL");
    child.stdout.destroy();
    await closed;
  }
}
