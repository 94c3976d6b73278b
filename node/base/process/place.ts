/**
 * Reads this process's resource limits from the system, once at startup.
 * A limit that the system does not report counts as unlimited.
 *
 * Memory and CPU are limited by the machine, by the process's cgroup (v1 or v2), and by all visible parent cgroups.
 * `/proc/self/cgroup` names the process's cgroup. `/proc/self/mountinfo` gives the mount point and the root of the cgroup tree.
 * In a container, that root is often the container's own cgroup.
 */

import { availableParallelism, totalmem } from "node:os";
import { readTextIfReadable } from "../files/read-file.ts";

export interface Place {
  /** The most files and sockets that may be open; Infinity where there is no limit. */
  readonly openFiles: number;
  /** The memory limit, which this process shares with the other processes in its cgroup. */
  readonly memoryBytes: number;
  /** The cgroup CPU quota in fractional cores, capped at the number of cores that the process may run on. */
  readonly cores: number;
}

/** Gives a file's text; undefined where it cannot be read. */
export type Read = (path: string) => string | undefined;

/** The usable share of a machine, for a process without a limit of its own. The system and other programs need memory too. */
const MACHINE_SHARE = 3 / 4;

export function measurePlace(
  read: Read = readTextIfReadable,
  machineBytes = totalmem(),
  machineCores = availableParallelism(),
): Place {
  return {
    openFiles: readOpenFileLimit(read),
    memoryBytes: readMemoryLimit(read, machineBytes),
    cores: readCpuLimit(read, machineCores),
  };
}

/** Returns the soft limit on open files. Node has already raised it to the hard limit at startup. */
function readOpenFileLimit(read: Read): number {
  const line = /^Max open files +(\d+|unlimited)/m.exec(read("/proc/self/limits") ?? "");
  const soft = line?.[1] ?? reportedLimit();
  return /^\d+$/.test(soft) ? Number(soft) : Number.POSITIVE_INFINITY;
}

/** Reads the open-file limit from Node's diagnostic report, for systems without /proc. This takes a few milliseconds. */
function reportedLimit(): string {
  const report: object = process.report.getReport();
  const limits = "userLimits" in report ? (report.userLimits as Record<string, { soft?: number | string }>) : {};
  return String(limits.open_files?.soft ?? "unlimited");
}

/**
 * Returns how much memory the process may use. This is the lowest limit of its cgroup and that cgroup's parents, capped at
 * MACHINE_SHARE of the machine's memory. The cap is lifted if the process's own cgroup has a limit that fits the machine.
 * A parent's limit does not lift it, because other programs share that limit.
 */
function readMemoryLimit(read: Read, machineBytes: number): number {
  const { folders, limitBytes } = readMemoryGroups(read);
  const own = folders.filter((folder) => !folders.some((other) => other.startsWith(`${folder}/`)));
  return readLowestLimit(read, own) <= machineBytes ? limitBytes : Math.min(MACHINE_SHARE * machineBytes, limitBytes);
}

/** The folders of the memory cgroups of this process, from the root down to its own, and the lowest of their limits. */
export function readMemoryGroups(read: Read): { readonly folders: readonly string[]; readonly limitBytes: number } {
  const folders = groupFolders(read, "memory");
  return { folders, limitBytes: readLowestLimit(read, folders) };
}

function readLowestLimit(read: Read, folders: readonly string[]): number {
  const limits = folders.flatMap((folder) =>
    ["memory.max", "memory.high", "memory.limit_in_bytes"].map((name) =>
      Number.parseInt(read(`${folder}/${name}`) ?? "", 10),
    ),
  );
  // An unlimited cgroup shows `max` in v2, and a huge number in v1.
  return Math.min(...limits.filter((limit) => limit > 0));
}

function readCpuLimit(read: Read, machineCores: number): number {
  const quotas = groupFolders(read, "cpu").map((folder) => {
    const [quota, period] = read(`${folder}/cpu.max`)?.split(" ") ?? [
      read(`${folder}/cpu.cfs_quota_us`),
      read(`${folder}/cpu.cfs_period_us`),
    ];
    return Number(quota) / Number(period);
  });
  // A cgroup without a quota shows `max` in v2, and -1 in v1.
  return Math.min(machineCores, ...quotas.filter((cores) => cores > 0));
}

/**
 * Returns the directories of this process's cgroup and its parents for one controller.
 * The mount's root comes first, and the process's own cgroup last.
 */
function groupFolders(read: Read, controller: "memory" | "cpu"): readonly string[] {
  const mounts = (read("/proc/self/mountinfo") ?? "").split("\n").flatMap((line) => {
    // `36 35 98:0 ROOT MOUNTPOINT rw,… shared:1 - TYPE SOURCE OPTIONS`
    const [before = "", after = ""] = line.split(" - ");
    const [, , , root = "", point = ""] = before.split(" ");
    const [type = "", , options = ""] = after.split(" ");
    const hasController = type === "cgroup2" || (type === "cgroup" && options.split(",").includes(controller));
    return hasController ? [{ root: root === "/" ? "" : root, point, isFirst: type === "cgroup" }] : [];
  });
  const groups = (read("/proc/self/cgroup") ?? "").split("\n").map((line) => /^\d+:([^:]*):(.*)$/.exec(line));
  return mounts.flatMap(({ root, point, isFirst }) => {
    const group = groups.find((found) => (isFirst ? found?.[1]?.split(",").includes(controller) : found?.[1] === ""));
    const path = group?.[2] ?? "/";
    // If the process's cgroup is outside the mounted tree, use the mount's root, which is the nearest visible cgroup.
    const below = path.startsWith(`${root}/`) ? path.slice(root.length) : "";
    const names = below.split("/").filter((name) => name !== "" && name !== "..");
    return Array.from({ length: names.length + 1 }, (_, depth) => [point, ...names.slice(0, depth)].join("/"));
  });
}
