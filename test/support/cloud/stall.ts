/**
 * Holds the disk calls of one process with strace, as a stalled volume would. Only that process waits.
 * Never freeze a file system instead: every `sync` on the machine would wait for it.
 */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { waitFor } from "../wait-for.ts";

export interface StallOptions {
  /** The stall ends by itself after this time. The default is 60. */
  readonly maxSeconds?: number;
  /** Also holds reads, including those that the page cache would serve. By default only syncs wait. */
  readonly holdsReads?: boolean;
}

/** Resolves when the stall has begun, with the function that ends it. */
export async function stallDiskCalls(
  pid: number,
  { maxSeconds = 60, holdsReads = false }: StallOptions = {},
): Promise<() => Promise<void>> {
  const calls = holdsReads ? "fsync,fdatasync,pread64" : "fsync,fdatasync";
  const strace = ["strace", "--quiet=all", "--follow-forks", `--attach=${pid}`, "--output=/dev/null"];
  const stall = [`--trace=${calls}`, `--inject=${calls}:delay_enter=${maxSeconds}s`];
  const tracer = spawn("timeout", [`${maxSeconds}`, ...strace, ...stall], { stdio: ["ignore", "ignore", "inherit"] });
  const ended = once(tracer, "close");
  const resume = async () => {
    tracer.kill("SIGTERM");
    await ended;
  };
  const isTraced = (thread: string) => /^TracerPid:\s+[1-9]/m.test(readFileSync(`/proc/${thread}/status`, "utf8"));
  try {
    await waitFor(() => readdirSync(`/proc/${pid}/task`).every(isTraced), { what: `strace to attach to ${pid}` });
  } catch (error) {
    await resume();
    throw error;
  }
  return resume;
}
