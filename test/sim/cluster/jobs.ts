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
  /** If true, the job runs in the cluster that `mutant` names, but does not plant it. */
  readonly isControl?: boolean;
  readonly story?: string | undefined;
  /** If set, the job runs this large-cluster simulation instead of `story`. */
  readonly large?: LargeRun | undefined;
  /** Whether to print the trace to standard error. */
  readonly isTraced?: boolean;
}

/** Little memory survives a seed, so a large heap with rare, non-incremental collections saves most of the garbage collection. */
const NODE_FLAGS = [
  "--min-semi-space-size=128",
  "--max-semi-space-size=128",
  "--initial-old-space-size=1024",
  "--external-memory-accounted-in-global-limit",
  "--no-incremental-marking",
  "--single-threaded-gc",
  // Each seed recreates all objects. Without these flags, V8 would drop compiled code together with the previous seed's objects.
  "--no-flush-bytecode",
  "--retain-maps-for-n-gc=1000",
  "--invocation-count-for-maglev=50",
];

/** A cluster of 100 nodes needs a larger heap, because it has 10,000 peer links with their buffers. */
const LARGE_HEAP_FLAGS = ["--initial-old-space-size=4000", "--max-old-space-size=8000"];

/** Runs the job in a child process, and yields each seed's result. The child is killed when the caller stops iterating. */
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
