/** Identifies the page cache that a directory's unsynced writes are in: the kernel's boot and the device. */

import { execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { readFileSync, statSync } from "node:fs";

/**
 * The id changes when the machine reboots, and when the volume moves to another machine or device. Containers see the id of
 * the kernel that they run on. Where the system has no boot id, each call returns a new one, as if the machine had rebooted.
 */
export function readBootId(directory: string): string {
  try {
    const boot =
      process.platform === "darwin"
        ? execFileSync("/usr/sbin/sysctl", ["-n", "kern.bootsessionuuid"], { encoding: "utf8" })
        : readFileSync("/proc/sys/kernel/random/boot_id", "utf8");
    return `${boot.trim() || randomUUID()}/${statSync(directory).dev}`;
  } catch {
    return randomUUID();
  }
}
