/**
 * Helps to detect that a directory's unsynced writes may have been lost.
 * Such writes survive a process crash in the page cache, but only while the kernel's boot and the device stay the same.
 */

import { execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { readFileSync, statSync } from "node:fs";

/**
 * Returns an id made of the kernel's boot id and the device that holds `directory`. It changes when the machine reboots, or when
 * the volume moves to another machine or device. A container sees its host's boot id.
 * If the system has none, each call returns a random id, as if the machine had rebooted.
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
