/** How much scratch space a restore needs, and the check that it has that much. */

import { statfsSync } from "node:fs";
import { OperatingError } from "../../node/base/errors.ts";
import { formatBytes } from "../../node/base/text/format-bytes.ts";
import type { PlannedSlot } from "./archive-reader.ts";
import { scratchError } from "./scratch-directory.ts";

/** An upper bound: the log of all slots, and twice the largest slot with its log. */
export function estimateScratchBytes(slots: readonly PlannedSlot[]): number {
  const logBytes = slots.reduce((sum, slot) => sum + slot.logBytes, 0);
  return logBytes + 2 * slots.reduce((most, slot) => Math.max(most, slot.base.sizeBytes + slot.logBytes), 0);
}

/**
 * @param givenBytes what the user says that the directory may take; undefined: the free space of its file system.
 * @throws OperatingError ScratchFull, ScratchFailed
 */
export function checkScratchSpace(directory: string, slots: readonly PlannedSlot[], givenBytes?: number): void {
  const neededBytes = estimateScratchBytes(slots);
  const roomBytes = givenBytes ?? measureFreeBytes(directory);
  if (neededBytes <= roomBytes) return;
  const room = `${directory} ${givenBytes === undefined ? "has room for" : "may take"} ${formatBytes(roomBytes)}`;
  const remedy = "pass another --scratch-dir, or a larger --scratch-size to try with the room that there is";
  const message = `the restore needs up to ${formatBytes(neededBytes)} of scratch space, and ${room}; ${remedy}`;
  throw new OperatingError("ScratchFull", message, { data: { neededBytes, roomBytes } });
}

function measureFreeBytes(directory: string): number {
  try {
    const { bavail, blocks, bsize } = statfsSync(directory);
    // Some network file systems report no size.
    return blocks === 0 ? Number.POSITIVE_INFINITY : bavail * bsize;
  } catch (error) {
    throw scratchError(error, directory);
  }
}
