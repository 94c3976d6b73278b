/** How much scratch space a restore needs, and the check that it has that much. */

import { OperatingError } from "../../node/base/errors.ts";
import { measureFileSystem } from "../../node/base/files/file-system-space.ts";
import { formatBytes } from "../../node/base/text/format-bytes.ts";
import type { PlannedSlot } from "./archive-reader.ts";
import { scratchError } from "./scratch-directory.ts";

/** Returns an upper bound for a restore's scratch space: the log of all slots, plus twice the largest slot's base copy and log. */
export function estimateScratchBytes(slots: readonly PlannedSlot[]): number {
  return sumLogBytes(slots) + 2 * slots.reduce((most, slot) => Math.max(most, slot.base.sizeBytes + slot.logBytes), 0);
}

/**
 * Checks that a restore has enough scratch space. The log must fit.
 * If only the worst-case estimate does not fit, it returns a warning, because most restores need much less.
 * @param givenBytes the user's limit for the directory. Defaults to the free space of its file system.
 * @throws OperatingError ScratchFull, ScratchFailed
 */
export function checkScratchSpace(
  directory: string,
  slots: readonly PlannedSlot[],
  givenBytes?: number,
): string | undefined {
  const [logBytes, mostBytes] = [sumLogBytes(slots), estimateScratchBytes(slots)];
  const roomBytes = givenBytes ?? measureFreeBytes(directory);
  if (mostBytes <= roomBytes) return undefined;
  const room = `${directory} ${givenBytes === undefined ? "has room for" : "may take"} ${formatBytes(roomBytes)}`;
  if (logBytes <= roomBytes) {
    const problem = `the restore may need up to ${formatBytes(mostBytes)} of scratch space, and ${room}`;
    return `warning: ${problem}; if it runs out, run it again with another --scratch-dir`;
  }
  const needs = `the restore needs from ${formatBytes(logBytes)} to ${formatBytes(mostBytes)} of scratch space`;
  const remedy = "pass another --scratch-dir, or a larger --scratch-size to try with the room that there is";
  throw new OperatingError("ScratchFull", `${needs}, and ${room}; ${remedy}`, {
    data: { neededBytes: mostBytes, roomBytes },
  });
}

function sumLogBytes(slots: readonly PlannedSlot[]): number {
  return slots.reduce((sum, slot) => sum + slot.logBytes, 0);
}

/** @throws OperatingError ScratchFailed */
export function measureFreeBytes(directory: string): number {
  try {
    const { availableBytes, sizeBytes } = measureFileSystem(directory);
    // Some network file systems report a size of 0. Treat their space as unlimited.
    return sizeBytes === 0 ? Number.POSITIVE_INFINITY : availableBytes;
  } catch (error) {
    throw scratchError(error, directory);
  }
}
