/**
 * Finds a read-ahead of the data directory's device that makes scans of blob files wasteful. A process can only switch the kernel's
 * read-ahead on or off, so an administrator has to change its size (docs/decisions/0053-disk-reads.md#read-ahead-of-blob-files).
 * The size is unknown outside Linux, and for tmpfs, overlayfs, btrfs and ZFS.
 */

import { readFileSync } from "node:fs";
import { USUAL_READ_AHEAD_KIB } from "../../meta/storage-engine.ts";
import { findDevice, splitDevice } from "./device-counters.ts";

/** With fewer bytes in blob files, the waste is not worth a change to the machine. */
const LEAST_BLOB_BYTES = 2 ** 30;

const SYSTEM = { findDevice, readText: (path: string) => readFileSync(path, "latin1") };

/** Returns a function that gives the device's present read-ahead in KiB if that is too large, and never throws. */
export function createReadAheadCheck(directory: string, system = SYSTEM): (blobBytes: number) => number | undefined {
  let device: bigint | undefined;
  const read = (pathOf: (name: string) => string): number | undefined => {
    try {
      device ??= system.findDevice(directory);
      return Number(system.readText(pathOf(splitDevice(device).join(":"))));
    } catch {
      return undefined;
    }
  };
  return (blobBytes) => {
    if (blobBytes < LEAST_BLOB_BYTES) return undefined;
    // A partition has the setting of its disk.
    const sizeKib =
      read((name) => `/sys/class/bdi/${name}/read_ahead_kb`) ??
      read((name) => `/sys/dev/block/${name}/../queue/read_ahead_kb`);
    return sizeKib !== undefined && sizeKib > USUAL_READ_AHEAD_KIB ? sizeKib : undefined;
  };
}
