/**
 * Simulates a stalled volume by delaying the disk syscalls of one process with strace. No other process is affected.
 * Never freeze a file system instead: every `sync` on the machine would wait for it.
 */

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { globSync, readdirSync, readFileSync } from "node:fs";
import { waitFor } from "../wait-for.ts";

export interface StallOptions {
  /** The stall ends by itself after this time. The default is 60. */
  readonly maxSeconds?: number;
  /**
   * Whether reads stall too, even those that the page cache would serve. By default, only fsync and fdatasync stall.
   * The stall then spares files that are created during it.
   */
  readonly holdsReads?: boolean;
}

/** Stalls the disk syscalls of process `pid`. Once the stall is in effect, resolves to a function that ends it. */
export async function stallDiskCalls(
  pid: number,
  { maxSeconds = 60, holdsReads = false }: StallOptions = {},
): Promise<() => Promise<void>> {
  const calls = holdsReads ? "fsync,fdatasync,pread64" : "fsync,fdatasync";
  // A node also reads /proc with pread64, and no disk delays that.
  const paths = holdsReads ? listDataFiles(pid) : [];
  const strace = ["strace", "--quiet=all", "--follow-forks", `--attach=${pid}`, "--output=/dev/null"];
  const stall = [
    `--trace=${calls}`,
    `--inject=${calls}:delay_enter=${maxSeconds}s`,
    ...paths.flatMap((one) => ["-P", one]),
  ];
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

/** Lists the data directory of a node and everything in it. The node's open binlog shows where that is. */
function listDataFiles(pid: number): string[] {
  const opened = execFileSync("find", [`/proc/${pid}/fd`, "-ignore_readdir_race", "-printf", "%l\\n"], {
    encoding: "utf8",
  });
  const directory = /^(.+)\/binlog\/\d+\.log$/m.exec(opened)?.[1];
  if (directory === undefined) throw new Error(`process ${pid} has no open binlog`);
  return [directory, ...globSync(`${directory}/**/*`)];
}
