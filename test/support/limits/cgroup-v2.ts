/**
 * Creates cgroups under cgroup v2, on a machine or in a container. Needs root.
 * A cgroup has a controller only if its parent enables it in `cgroup.subtree_control`. The kernel refuses that while the parent
 * contains processes, unless the parent is the machine's root cgroup. In a container, this module therefore first moves all
 * processes from the top cgroup to its child `init`, where they stay.
 */

import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { codeOf } from "../../../node/base/errors.ts";

export const CGROUP_MOUNT = "/sys/fs/cgroup";

/** Access to the cgroup file system. The methods throw errors with the kernel's error code, such as EBUSY. */
export interface CgroupFiles {
  exists(path: string): boolean;
  read(path: string): string;
  write(path: string, text: string): void;
  /** Does nothing if the group exists. */
  makeGroup(path: string): void;
}

export interface Controllers {
  readonly required: readonly string[];
  /** Controllers that are enabled only if the top cgroup has them. */
  readonly optional?: readonly string[];
}

const KERNEL: CgroupFiles = {
  exists: existsSync,
  read: (path) => readFileSync(path, "utf8"),
  write: writeFileSync,
  makeGroup: (path) => mkdirSync(path, { recursive: true }),
};

/** How often to try to empty the top cgroup. A process that has not been moved yet may fork a new process there. */
const MAX_ATTEMPTS = 100;

export function isCgroupV2(): boolean {
  return existsSync(`${CGROUP_MOUNT}/cgroup.controllers`);
}

/**
 * Creates a cgroup and its parents, and returns its directory. Several processes may call this concurrently.
 * @param path relative to the top cgroup, such as `cluster/n1`.
 * @throws if a required controller is missing, or if the top cgroup cannot be emptied.
 */
export function createV2Group(path: string, { required, optional = [] }: Controllers, files = KERNEL): string {
  const available = readWords(files, `${CGROUP_MOUNT}/cgroup.controllers`);
  const missing = required.filter((name) => !available.includes(name));
  if (missing.length > 0) throw new Error(`${CGROUP_MOUNT} lacks these cgroup controllers: ${missing.join(", ")}`);
  const controllers = [...required, ...optional.filter((name) => available.includes(name))];
  let folder = CGROUP_MOUNT;
  for (const name of path.split("/")) {
    handDown(files, folder, controllers);
    folder = `${folder}/${name}`;
    files.makeGroup(folder);
  }
  return folder;
}

function handDown(files: CgroupFiles, folder: string, controllers: readonly string[]): void {
  // Only the machine's root cgroup has no `cgroup.type` file.
  const isContainerTop = folder === CGROUP_MOUNT && files.exists(`${folder}/cgroup.type`);
  for (let attempt = 1; ; attempt++) {
    if (isContainerTop) moveProcesses(files, folder, `${folder}/init`);
    try {
      files.write(`${folder}/cgroup.subtree_control`, controllers.map((name) => `+${name}`).join(" "));
      return;
    } catch (error) {
      if (codeOf(error) !== "EBUSY") throw error;
      if (attempt < MAX_ATTEMPTS) continue;
      throw new Error(`${folder} cannot hand down controllers, because processes remain in it`, { cause: error });
    }
  }
}

function moveProcesses(files: CgroupFiles, from: string, to: string): void {
  files.makeGroup(to);
  // Skip pid 0, which stands for a process of another PID namespace. Writing 0 would move our own process instead.
  for (const pid of readWords(files, `${from}/cgroup.procs`).filter((pid) => pid !== "0")) {
    try {
      files.write(`${to}/cgroup.procs`, pid);
    } catch (error) {
      if (codeOf(error) !== "ESRCH") throw error;
    }
  }
}

function readWords(files: CgroupFiles, path: string): string[] {
  return files.read(path).split(/\s+/).filter(Boolean);
}
