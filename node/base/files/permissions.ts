/**
 * Keeps a process's files from other accounts. The group keeps its rights, because Kubernetes gives a pod access to its
 * volume through a group, and OpenShift may change the pod's user.
 */

import { chmodSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { codeOf } from "../errors.ts";

const OTHERS = 0o007;
const STICKY = 0o1000;
const MODE_BITS = 0o7777;
/** The errors for a file that has just gone, or that this process may not change, or on a file system without permissions. */
const TOLERATED: readonly unknown[] = ["ENOENT", "EPERM", "EACCES", "EROFS", "ENOTSUP", "ENOSYS"];

/** Sets the umask to 007. A umask that already shuts others out, such as 077, is the user's choice and stays. */
export function restrictUmask(): void {
  const before = process.umask(OTHERS);
  if ((before & OTHERS) === OTHERS) process.umask(before);
}

/**
 * Removes the rights of others from an existing directory, and from its entries that `isOwn` accepts. No other right changes.
 * The entries matter where the directory must stay as it is: a volume's root that another user owns, or a shared one like /tmp.
 */
export function closeToOthers(directory: string, isOwn: (name: string) => boolean): void {
  const entries = readdirSync(directory).filter(isOwn);
  for (const path of [directory, ...entries.map((name) => join(directory, name))]) {
    try {
      const { mode, uid } = statSync(path);
      const mayChange = uid === process.geteuid?.() && (mode & STICKY) === 0;
      if (mayChange && (mode & OTHERS) !== 0) chmodSync(path, mode & MODE_BITS & ~OTHERS);
    } catch (error) {
      if (!TOLERATED.includes(codeOf(error))) throw error;
    }
  }
}
