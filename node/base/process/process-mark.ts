/**
 * Which process is meant, where a file names it: its id with its start time, since ids are given again (in a container, to
 * process 1 at each start).
 */

import { existsSync, readFileSync } from "node:fs";
import { codeOf } from "../errors.ts";

export interface ProcessMark {
  readonly pid: number;
  /** In the kernel's ticks; empty where there is no /proc. */
  readonly startTime: string;
}

/** The mark of a process that runs. */
export function markOf(pid: number): ProcessMark {
  return { pid, startTime: startTimeOf(pid)?.replace(UNKNOWN, "") ?? "" };
}

/** Whether the process of a mark still runs; one that has ended and waits for its parent to notice (a zombie) does not. */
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

/** A process that is there and whose start cannot be read now, as where no more files may be opened. */
const UNKNOWN = "?";

/** Undefined where there is no such process, or no /proc. */
function startTimeOf(pid: number): string | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "latin1");
    // The second field is a name in parentheses that may hold spaces; behind it the state, and as field 22 the time.
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    return fields[0] === "Z" || fields[0] === "X" ? undefined : fields[19];
  } catch (error) {
    return ["ENOENT", "ESRCH"].includes(codeOf(error) ?? "") ? undefined : UNKNOWN;
  }
}
