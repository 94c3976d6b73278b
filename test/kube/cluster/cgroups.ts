/** Creates and removes the cgroups of the test cluster's nodes. Supports both cgroup v1 and v2. */

import { existsSync, mkdirSync, readdirSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { CGROUP_MOUNT, createV2Group, isCgroupV2 } from "../../support/limits/cgroup-v2.ts";

/** A kubelet refuses to use a cgroup that lacks one of these controllers if the root cgroup has it. */
const CONTROLLERS = { required: ["cpuset", "cpu", "memory", "pids"], optional: ["hugetlb"] };

function hierarchies(): string[] {
  return isCgroupV2() ? [CGROUP_MOUNT] : readdirSync(CGROUP_MOUNT).map((name) => join(CGROUP_MOUNT, name));
}

/**
 * The v2 hierarchy without controllers that is mounted next to the v1 hierarchies.
 * The container runtime creates its own cgroups there.
 */
const UNIFIED = join(CGROUP_MOUNT, "unified");

/**
 * The CPU share of the test cluster's root cgroup for v1 and v2, at 32 times the default. With the default, all pods together
 * would get only as much CPU as one other process on the host, and the cluster might not start on a busy host.
 */
const SHARES = [
  ["cpu.shares", `${32 * 1024}`],
  ["cpu.weight", `${32 * 100}`],
] as const;

/** Creates the cgroup `<root>/<child>` in each hierarchy, and raises the CPU share of `<root>`. */
export function createCgroup(root: string, child: string): void {
  for (const hierarchy of hierarchies().filter((hierarchy) => hierarchy !== UNIFIED)) {
    if (isCgroupV2()) createV2Group(`${root}/${child}`, CONTROLLERS);
    else createV1Group(createV1Group(hierarchy, root), child);
    for (const [file, share] of SHARES) {
      if (existsSync(join(hierarchy, root, file))) writeFileSync(join(hierarchy, root, file), share);
    }
  }
}

/**
 * Creates a v1 cgroup and returns its folder.
 * A cpuset accepts no process until it has CPUs and memory nodes, so these are copied from the parent.
 */
function createV1Group(parent: string, name: string): string {
  const folder = join(parent, name);
  mkdirSync(folder, { recursive: true });
  for (const file of ["cpuset.cpus", "cpuset.mems"]) {
    if (existsSync(join(parent, file))) writeFileSync(join(folder, file), readFileSync(join(parent, file)));
  }
  return folder;
}

/** Returns the pids of the processes in a cgroup and its descendants. */
export function processesOf(cgroup: string): number[] {
  return [...new Set(hierarchies().flatMap((hierarchy) => processesBelow(join(hierarchy, cgroup))))];
}

function processesBelow(folder: string): number[] {
  if (!existsSync(folder)) return [];
  const own = readFileSync(join(folder, "cgroup.procs"), "utf8").split("\n").filter(Boolean).map(Number);
  return [...own, ...subfolders(folder).flatMap(processesBelow)];
}

/** Removes a cgroup and its descendants, except those that still have processes. Returns whether all were removed. */
export function removeCgroup(cgroup: string): boolean {
  return hierarchies()
    .map((hierarchy) => removeBelow(join(hierarchy, cgroup)))
    .every(Boolean);
}

function removeBelow(folder: string): boolean {
  try {
    for (const child of subfolders(folder)) removeBelow(child);
    rmdirSync(folder);
    return true;
  } catch {
    return !existsSync(folder);
  }
}

function subfolders(folder: string): string[] {
  return readdirSync(folder, { withFileTypes: true })
    .filter((entry) => entry.isDirectory())
    .map(({ name }) => join(folder, name));
}
