/**
 * A cgroup with a memory limit, as a container has, for processes that a test starts. It is a child of the top group, under
 * cgroup v1 or v2, and needs root. It can be removed when its processes have ended.
 */

import { existsSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import { messageOf } from "../../../node/base/errors.ts";
import { canRun } from "../not-run.ts";
import { CGROUP_MOUNT, isCgroupV2 } from "./cgroup-v2.ts";
import { createTestGroup } from "./test-group.ts";

export class MemoryGroup {
  readonly #isV1 = !isCgroupV2();
  readonly path = createTestGroup("memory");

  constructor(limitBytes: number) {
    this.limit(limitBytes);
  }

  limit(limitBytes: number): void {
    writeFileSync(`${this.path}/${this.#isV1 ? "memory.limit_in_bytes" : "memory.max"}`, String(limitBytes));
  }

  /** A shell command that moves the shell into the cgroup. A program that the shell then executes stays in the cgroup. */
  get entrance(): string {
    return `echo $$ > ${this.path}/cgroup.procs`;
  }

  /** Disables swap for the cgroup, as in a container. Does nothing on a kernel without swap accounting. */
  forbidSwap(): void {
    const file = `${this.path}/${this.#isV1 ? "memory.swappiness" : "memory.swap.max"}`;
    if (existsSync(file)) writeFileSync(file, "0");
  }

  has(pid: number): boolean {
    return readFileSync(`${this.path}/cgroup.procs`, "utf8").split("\n").includes(`${pid}`);
  }

  /** The number of processes in the cgroup that the kernel's OOM killer has killed. */
  get oomKillCount(): number {
    const events = readFileSync(`${this.path}/${this.#isV1 ? "memory.oom_control" : "memory.events"}`, "utf8");
    return Number(/^oom_kill (\d+)$/m.exec(events)?.[1]);
  }

  remove(): void {
    rmdirSync(this.path);
  }
}

/** Returns whether tests can create a memory cgroup on this machine. With CI=true, throws instead of returning false. */
export function canLimitMemory(): boolean {
  const what = "tests in a container's limit of memory";
  try {
    new MemoryGroup(2 ** 30).remove();
    return canRun(what, "");
  } catch (error) {
    return canRun(what, `creating a cgroup needs root and a writable ${CGROUP_MOUNT} (${messageOf(error)})`);
  }
}
