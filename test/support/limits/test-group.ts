/** Creates the cgroups of tests as children of the top group, under cgroup v1 or v2. Needs root. */

import { existsSync, mkdirSync, readdirSync, rmdirSync } from "node:fs";
import { codeOf } from "../../../node/base/errors.ts";
import { CGROUP_MOUNT, createV2Group, isCgroupV2 } from "./cgroup-v2.ts";

let groupCount = 0;

/** Creates a cgroup and returns its directory. First removes the empty cgroups that killed test runs have left behind. */
export function createTestGroup(controller: "cpu" | "memory"): string {
  const top = isCgroupV2() ? CGROUP_MOUNT : `${CGROUP_MOUNT}/${controller}`;
  removeAbandoned(top);
  const name = `pika-test-${process.pid}-${groupCount++}`;
  if (isCgroupV2()) return createV2Group(name, { required: [controller], optional: ["cpu"] });
  mkdirSync(`${top}/${name}`);
  return `${top}/${name}`;
}

function removeAbandoned(top: string): void {
  for (const name of readdirSync(top)) {
    const [, pid] = /^pika-test-(\d+)-\d+$/.exec(name) ?? [];
    if (pid === undefined || existsSync(`/proc/${pid}`)) continue;
    try {
      rmdirSync(`${top}/${name}`);
    } catch (error) {
      if (codeOf(error) !== "EBUSY" && codeOf(error) !== "ENOENT") throw error;
    }
  }
}
