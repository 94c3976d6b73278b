/**
 * What the place where this process runs allows it, as the system says it. Measured once, when a process starts.
 * Refuses nothing: where the system does not say a limit there is none.
 *
 * Memory and CPU are limited by the control groups (cgroups) of the process and all above them that it sees, version 1 or 2, and by the
 * machine. `/proc/self/cgroup` says which group it is in, `/proc/self/mountinfo` where the tree of groups is mounted and
 * which group is its root: in a container that is often its own.
 */

import { availableParallelism, totalmem } from "node:os";
import { readTextIfReadable } from "../files/read-file.ts";

export interface Place {
  /** The most files and sockets that may be open; Infinity where there is no limit. */
  readonly openFiles: number;
  /** The memory that this process may take, with the others of its group. */
  readonly memoryBytes: number;
  /** The CPU quota of its groups, in cores and with fractions, and at most the cores that it may run on. */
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

/** Node has raised the soft limit to the hard one by now. */
function readOpenFileLimit(read: Read): number {
  const line = /^Max open files +(\d+|unlimited)/m.exec(read("/proc/self/limits") ?? "");
  const soft = line?.[1] ?? reportedLimit();
  return /^\d+$/.test(soft) ? Number(soft) : Number.POSITIVE_INFINITY;
}

/** Where there is no /proc: Node's own report, which takes some milliseconds. */
function reportedLimit(): string {
  const report: object = process.report.getReport();
  const limits = "userLimits" in report ? (report.userLimits as Record<string, { soft?: number | string }>) : {};
  return String(limits.open_files?.soft ?? "unlimited");
}

/**
 * A container's own limit is used in full. A parent group's limit, such as the one for all pods of a machine, is shared with
 * other programs, and a limit that exceeds the machine's memory limits nothing. Neither raises the share of the machine.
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
  // No limit is `max` in version 2, and a number beyond any memory in version 1.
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
  // No quota is `max` in version 2, and -1 in version 1.
  return Math.min(machineCores, ...quotas.filter((cores) => cores > 0));
}

/** The folders of the process's groups for a controller, from the root that is mounted down to its own. */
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
    // A group that lies outside of what is mounted: the root is the nearest that is seen.
    const below = path.startsWith(`${root}/`) ? path.slice(root.length) : "";
    const names = below.split("/").filter((name) => name !== "" && name !== "..");
    return Array.from({ length: names.length + 1 }, (_, depth) => [point, ...names.slice(0, depth)].join("/"));
  });
}
