/** A cgroup with a CPU limit, as a container has. It needs root, and can be removed when its processes have ended. */

import { rmdirSync, writeFileSync } from "node:fs";
import { isCgroupV2 } from "./cgroup-v2.ts";
import type { MemoryGroup } from "./memory-group.ts";
import { createTestGroup } from "./test-group.ts";

/** The kernel's default CFS period, which Kubernetes also uses. */
const PERIOD_MICROSECONDS = 100_000;

export class CpuGroup {
  readonly path: string;
  readonly #isShared: boolean;

  /** Refers to an existing group, which another process may have created. */
  constructor(path: string, isShared = false) {
    this.path = path;
    this.#isShared = isShared;
  }

  /**
   * Creates a cgroup for a CPU limit.
   * @param memory the memory cgroup of the same processes.
   * Under cgroup v2 it is reused, since a process can be in only one cgroup.
   */
  static create(memory?: MemoryGroup): CpuGroup {
    return memory && isCgroupV2() ? new CpuGroup(memory.path, true) : new CpuGroup(createTestGroup("cpu"));
  }

  /** @param millicores at least 10, or `Infinity` for no limit. */
  limit(millicores: number): void {
    const quota = Number.isFinite(millicores) ? Math.round((PERIOD_MICROSECONDS * millicores) / 1000) : undefined;
    if (isCgroupV2()) writeFileSync(`${this.path}/cpu.max`, `${quota ?? "max"} ${PERIOD_MICROSECONDS}`);
    else writeFileSync(`${this.path}/cpu.cfs_quota_us`, `${quota ?? -1}`);
  }

  /** Moves a running process into the group, with all its threads. */
  add(pid: number): void {
    writeFileSync(`${this.path}/cgroup.procs`, `${pid}`);
  }

  /** A shell command that moves the shell into the cgroup. A program that the shell then executes stays in the cgroup. */
  get entrance(): string {
    return `echo $$ > ${this.path}/cgroup.procs`;
  }

  remove(): void {
    if (!this.#isShared) rmdirSync(this.path);
  }
}
