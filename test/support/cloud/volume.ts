/**
 * An ext4 volume with the limits of cloud block storage: a loop device over a file that volume.c serves with FUSE. Needs root.
 *
 * Never kill or pause the FUSE server, because every `sync` on the machine would wait for it. It exits by itself after the
 * unmount. For the same reason, do not create a volume inside `runSealed`, which kills every process that it has started.
 * The process that creates a volume holds a file lock on it. `Volume.create` first removes all volumes that are not locked.
 */

import { spawn } from "node:child_process";
import {
  closeSync,
  existsSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { delay, SystemClock } from "../../../node/base/clock.ts";
import { tryLock } from "../file-lock.ts";
import { waitFor } from "../wait-for.ts";
import { dropPageCache } from "./page-cache.ts";
import { AT_HIGH_PRIORITY, buildTool, requireCloudTools, runTool } from "./tools.ts";

export interface VolumeLimits {
  /** The limit on reads and writes per second, counted together. Must be at least 50. */
  readonly iops: number;
  /** The throughput limit for reads and writes together. Must be at least 2. */
  readonly megabytesPerSecond: number;
  /** The latency that is added to each read and write. */
  readonly latencyMs: number;
}

export const VOLUMES = {
  /** AWS's gp3. Google Cloud's balanced disks are similar. */
  gp3: { iops: 3000, megabytesPerSecond: 125, latencyMs: 0.7 },
  /** Azure's Standard SSD. */
  small: { iops: 500, megabytesPerSecond: 100, latencyMs: 2 },
  /** A failing volume. `Volume.limit` rejects anything slower. */
  degraded: { iops: 50, megabytesPerSecond: 2, latencyMs: 50 },
  unlimited: { iops: 1e9, megabytesPerSecond: 1e9, latencyMs: 0 },
} as const satisfies Record<string, VolumeLimits>;

export type VolumeKind = keyof typeof VOLUMES | VolumeLimits;

/** The block device's I/O counters since the volume was created. */
export interface VolumeCounts {
  readonly reads: number;
  readonly readBytes: number;
  readonly writes: number;
  readonly writtenBytes: number;
}

const PREFIX = join(tmpdir(), "pika-volume-");
/** The image is a sparse file, so only the written blocks take disk space. */
const DEFAULT_SIZE_BYTES = 20 * 2 ** 30;
const SECTOR_BYTES = 512;
/** The time after which new limits are certainly in effect: twice the interval at which volume.c reads them. */
const LIMITS_APPLY_MS = 200;
/** Block queue settings that imitate a cloud volume, which splits requests above 256 KiB and merges adjacent small ones. */
const QUEUE_SETTINGS = { max_sectors_kb: 256, read_ahead_kb: 128, nomerges: 0 };
const clock = new SystemClock({ keepsAlive: true });

/** Returns the kind of volume that the environment variable `VOLUME` names, if set. @throws Error for an unknown name. */
export function readVolumeVariable(): keyof typeof VOLUMES | undefined {
  const name = process.env.VOLUME;
  if (!name) return undefined;
  if (Object.hasOwn(VOLUMES, name)) return name as keyof typeof VOLUMES;
  throw new Error(`VOLUME is "${name}", and must be one of ${Object.keys(VOLUMES).join(", ")}`);
}

export class Volume {
  /** The directory that holds the image file, the limits file and the mount point. */
  readonly home: string;
  #lock: number | undefined;

  /** Refers to an existing volume, which another process may have created. */
  constructor(home: string) {
    this.home = home;
  }

  static async create(kind: VolumeKind, sizeBytes = DEFAULT_SIZE_BYTES): Promise<Volume> {
    requireCloudTools();
    await Volume.removeAbandoned();
    const volume = new Volume(mkdtempSync(PREFIX));
    // Lock the file before it gets its final name, or another run could remove this volume as abandoned.
    writeFileSync(volume.#file("new-lock"), "");
    volume.#lock = tryLock(volume.#file("new-lock"));
    renameSync(volume.#file("new-lock"), volume.#file("lock"));
    try {
      await volume.#mount(sizeBytes);
      await volume.limit(kind);
      return volume;
    } catch (error) {
      await volume.remove();
      throw error;
    }
  }

  /** Removes the volumes of runs that were killed. */
  static async removeAbandoned(): Promise<void> {
    for (const path of globSync(`${PREFIX}*/lock`)) {
      const volume = new Volume(dirname(path));
      volume.#lock = tryLock(path);
      if (volume.#lock !== undefined) await volume.remove();
    }
  }

  /** The mount point. */
  get path(): string {
    return this.#file("files");
  }

  /** Sets the limits, and resolves once they apply to new operations. @throws RangeError if they are slower than `degraded`. */
  async limit(kind: VolumeKind): Promise<void> {
    const { iops, megabytesPerSecond, latencyMs } = typeof kind === "string" ? VOLUMES[kind] : kind;
    const least = VOLUMES.degraded;
    if (!(iops >= least.iops && megabytesPerSecond >= least.megabytesPerSecond && latencyMs <= least.latencyMs)) {
      throw new RangeError(`a volume may not be slower than ${JSON.stringify(least)}; use stallDiskCalls for a stall`);
    }
    writeFileSync(this.#file("new-limits"), `${iops} ${megabytesPerSecond} ${latencyMs}\n`);
    renameSync(this.#file("new-limits"), this.#file("limits"));
    await delay(clock, LIMITS_APPLY_MS);
  }

  get counts(): VolumeCounts {
    const read = (name: string) => readFileSync(this.#file(name), "utf8").trim().split(/\s+/);
    const [first, now] = [read("first-stat"), read("block/stat")];
    const field = (index: number) => Number(now[index]) - Number(first[index]);
    return {
      reads: field(0),
      readBytes: field(2) * SECTOR_BYTES,
      // The kernel counts each cache flush as a write too, so subtract the flushes.
      writes: field(4) - field(15),
      writtenBytes: field(6) * SECTOR_BYTES,
    };
  }

  /** Creates a directory for a node's data on the volume, and makes `path` a symbolic link to it. */
  linkFrom(path: string): void {
    mkdirSync(join(this.path, "data"));
    symlinkSync(join(this.path, "data"), path);
  }

  dropPageCache(): Promise<void> {
    return dropPageCache(this.path);
  }

  /** Unmounts the volume and deletes its files. A process that still uses it keeps it alive until that process ends. */
  async remove(): Promise<void> {
    if (existsSync(this.home)) await this.limit("unlimited");
    for (const path of [this.path, this.#file("device")]) {
      // umount fails if the path is not mounted, which is fine. If it fails for another reason, `rmSync` below throws.
      await runTool(["umount", "--lazy", path]).catch(() => undefined);
    }
    rmSync(this.home, { recursive: true, force: true });
    if (this.#lock !== undefined) closeSync(this.#lock);
    this.#lock = undefined;
  }

  async #mount(sizeBytes: number): Promise<void> {
    const [image, device] = [this.#file("image"), this.#file("device")];
    for (const file of [image, device]) writeFileSync(file, "");
    truncateSync(image, sizeBytes);
    mkdirSync(this.path);
    // Lazy initialization of ext4 would write in the background, and distort the I/O counters.
    const eager = ["-E", "lazy_itable_init=0,lazy_journal_init=0"];
    await runTool(["mkfs.ext4", "-q", "-T", "default", "-m", "0", ...eager, image]);
    const [nice, ...priority] = AT_HIGH_PRIORITY;
    // `detached` starts the FUSE server in its own session, so that Ctrl-C in the terminal does not kill it.
    spawn(nice, [...priority, await buildTool("volume"), this.home], { detached: true, stdio: "ignore" }).unref();
    await waitFor(() => statSync(device).size > 0, { what: `FUSE to mount ${device}` });
    await createLoopNodes();
    const loop = (await runTool(["losetup", "--find", "--show", "--direct-io=on", device])).trim();
    try {
      symlinkSync(`/sys/block/${basename(loop)}`, this.#file("block"));
      for (const [name, value] of Object.entries(QUEUE_SETTINGS)) {
        writeFileSync(this.#file(`block/queue/${name}`), `${value}`);
      }
      await runTool(["mount", loop, this.path]);
      // A reused loop device keeps its old I/O counters, so save them as a baseline.
      writeFileSync(this.#file("first-stat"), readFileSync(this.#file("block/stat")));
    } finally {
      // If the loop device is mounted, the kernel defers the detach until the unmount.
      await runTool(["losetup", "--detach", loop]);
    }
  }

  #file(name: string): string {
    return join(this.home, name);
  }
}

/** Creates the missing /dev/loop* files. A container's /dev has only the loop devices that existed when it started. */
async function createLoopNodes(): Promise<void> {
  // `losetup --find` makes the kernel add a loop device if none is free. Some versions then fail, since /dev has no file for it.
  await runTool(["losetup", "--find"]).catch(() => undefined);
  for (const folder of globSync("/sys/block/loop*")) {
    const [node, numbers] = [`/dev/${basename(folder)}`, readFileSync(`${folder}/dev`, "utf8").trim().split(":")];
    if (!existsSync(node)) await runTool(["mknod", "--mode=600", node, "b", ...numbers]);
  }
}
