/**
 * A small, real file system for tests: a separate tmpfs, which only root can mount.
 * If mounting is not possible, the tests that need it are skipped with a notice. With CI=true, they fail instead.
 */

import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, statfsSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { codeOf, OperatingError } from "../../../node/base/errors.ts";
import { canRun } from "../not-run.ts";

export class SmallDisk {
  readonly path: string;

  /**
   * @param path the mount point: an empty directory, which is created if it is missing.
   * @param source the size of a new tmpfs in MiB, or the mount point of an existing small file system to bind-mount.
   */
  constructor(path: string, source: number | string) {
    this.path = path;
    mkdirSync(path, { recursive: true });
    const { status, stderr } = mount(path, source);
    if (status !== 0) throw new OperatingError("NoMount", `cannot mount a small disk on ${path}: ${stderr}`);
  }

  get availableBytes(): number {
    const { bavail, frsize } = statfsSync(this.path);
    return bavail * frsize;
  }

  get usedBytes(): number {
    const { blocks, bfree, frsize } = statfsSync(this.path);
    return (blocks - bfree) * frsize;
  }

  /** The size of the filler file that `fillTo` writes. */
  get ballastBytes(): number {
    return statSync(join(this.path, "ballast"), { throwIfNoEntry: false })?.size ?? 0;
  }

  /** Grows a filler file until only `leftBytes` are free. Ignores ENOSPC, because other processes may be writing too. */
  fillTo(leftBytes: number): void {
    const sizeBytes = Math.max(0, this.availableBytes - leftBytes);
    try {
      writeFileSync(join(this.path, "ballast"), Buffer.alloc(sizeBytes), { flag: "a" });
    } catch (error) {
      if (codeOf(error) !== "ENOSPC") throw error;
    }
  }

  makeRoom(): void {
    rmSync(join(this.path, "ballast"), { force: true });
  }

  /** Unmounts the file system. Every process with open files on it must have exited. */
  remove(): void {
    const { status, stderr } = spawnSync("umount", [this.path], { encoding: "utf8" });
    if (status !== 0) throw new OperatingError("NoUnmount", `cannot unmount ${this.path}: ${stderr}`);
  }
}

/** Returns whether tests can mount a tmpfs on this machine. With CI=true, throws instead of returning false. */
export function canMount(): boolean {
  const probe = mkdtempSync(join(tmpdir(), "pika-mount-"));
  const isMounted = mount(probe, 1).status === 0;
  if (isMounted) spawnSync("umount", [probe]);
  rmSync(probe, { recursive: true, force: true });
  const lacks = isMounted ? "" : "mounting one needs root with CAP_SYS_ADMIN";
  return canRun("tests on a real small file system", lacks);
}

function mount(path: string, source: number | string) {
  const what = typeof source === "string" ? ["--bind", source] : ["-t", "tmpfs", "-o", `size=${source}m`, "tmpfs"];
  const result = spawnSync("mount", [...what, path], { encoding: "utf8" });
  return { status: result.status, stderr: result.stderr };
}
