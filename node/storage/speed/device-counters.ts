/**
 * Reads the kernel's counters for the block device of a directory, from /proc/diskstats. That needs no privilege, works in a
 * container, and never waits for the disk. A line has the device's numbers and name, and then its counters:
 *
 *   major minor name  reads merged sectors ms  writes merged sectors ms  in-flight busy-ms …
 *   254   0     vda   69492 12741  2539098 6332  22463 184123 11473336 195075  0  14088 …
 *
 * There are no counters outside Linux, or for a file system without a device of its own: tmpfs, overlayfs, NFS, btrfs or ZFS.
 */

import { readFileSync, statSync } from "node:fs";

/** Counts of completed operations. Their times include the wait in the kernel's queue. */
export interface DeviceCounters {
  readonly readCount: number;
  readonly readBytes: number;
  readonly readMs: number;
  readonly writeCount: number;
  readonly writtenBytes: number;
  readonly writeMs: number;
  /** The time in which at least one operation was in flight. */
  readonly busyMs: number;
}

/** Returns undefined if the counters are unknown. Never throws. */
export type ReadCounters = () => DeviceCounters | undefined;

const SECTOR_BYTES = 512;

const SYSTEM = { findDevice, readStats: () => readFileSync("/proc/diskstats", "latin1") };

/** Returns the file's `st_dev`. */
export function findDevice(path: string): bigint {
  return statSync(path, { bigint: true }).dev;
}

export function splitDevice(device: bigint): [major: bigint, minor: bigint] {
  return [(device >> 8n) & 0xfffn, (device & 0xffn) | ((device >> 12n) & 0xfff00n)];
}

export function createCounterReader(directory: string, system = SYSTEM): ReadCounters {
  let device: bigint | undefined;
  return () => {
    try {
      device ??= system.findDevice(directory);
      return parseDiskStats(system.readStats(), device);
    } catch {
      return undefined;
    }
  };
}

/** Finds the counters of `device`, which is a file's `st_dev`. */
function parseDiskStats(text: string, device: bigint): DeviceCounters | undefined {
  const [major, minor] = splitDevice(device);
  const fields = new RegExp(`^ *${major} +${minor} \\S+((?: \\d+){10})`, "m").exec(text)?.[1]?.split(" ");
  if (fields === undefined) return undefined;
  const field = (position: number) => Number(fields[position]);
  // A mounted device has been read, so zero means that its statistics are switched off.
  if (field(1) === 0) return undefined;
  return {
    readCount: field(1),
    readBytes: field(3) * SECTOR_BYTES,
    readMs: field(4),
    writeCount: field(5),
    writtenBytes: field(7) * SECTOR_BYTES,
    writeMs: field(8),
    busyMs: field(10),
  };
}

/** Applies `combine` to each pair of counters of the same name. */
export function combineCounters(
  a: DeviceCounters,
  b: DeviceCounters,
  combine: (a: number, b: number) => number,
): DeviceCounters {
  return {
    readCount: combine(a.readCount, b.readCount),
    readBytes: combine(a.readBytes, b.readBytes),
    readMs: combine(a.readMs, b.readMs),
    writeCount: combine(a.writeCount, b.writeCount),
    writtenBytes: combine(a.writtenBytes, b.writtenBytes),
    writeMs: combine(a.writeMs, b.writeMs),
    busyMs: combine(a.busyMs, b.busyMs),
  };
}
