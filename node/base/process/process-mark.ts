/**
 * Identifies a process by its pid and start time, for storing in a file. The pid alone is not enough, because pids are reused.
 * In a container, every start gets pid 1.
 */

import { existsSync, readFileSync } from "node:fs";
import { codeOf } from "../errors.ts";

export interface ProcessMark {
  readonly pid: number;
  /** The process's start time in clock ticks, from /proc/<pid>/stat. Empty on a system without /proc. */
  readonly startTime: string;
}

/** Returns the pid and start time that identify a running process. */
export function markOf(pid: number): ProcessMark {
  return { pid, startTime: startTimeOf(pid)?.replace(UNKNOWN, "") ?? "" };
}

/** Whether the marked process is still running. A zombie counts as ended. */
export function isRunning({ pid, startTime }: ProcessMark): boolean {
  if (!Number.isInteger(pid) || pid <= 0) return false;
  if (existsSync("/proc/self/stat")) {
    const found = startTimeOf(pid);
    if (found !== UNKNOWN) return found === startTime;
  }
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return codeOf(error) === "EPERM";
  }
}

/** Stands for the start time of an existing process when it cannot be read, for example for lack of file descriptors. */
const UNKNOWN = "?";

/** Undefined where there is no such process, or no /proc. */
function startTimeOf(pid: number): string | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "latin1");
    // Field 2 is the process name in parentheses, and can contain spaces. Field 3 is the state, and field 22 the start time.
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    return fields[0] === "Z" || fields[0] === "X" ? undefined : fields[19];
  } catch (error) {
    return ["ENOENT", "ESRCH"].includes(codeOf(error) ?? "") ? undefined : UNKNOWN;
  }
}
