/** What a node reports about its disk in each heartbeat. Nodes before 0.3.0 do not, and managers before 0.3.0 drop it. */

import { z } from "zod";
import { countSchema } from "../schemas.ts";

export type DiskState = "Ok" | "Low" | "Full" | "WriteFailed";

export const diskReportSchema = z.object({
  /** A DiskState. Later versions may add others. */
  state: z.string().max(32),
  sizeBytes: countSchema,
  availableBytes: countSchema,
  /** The system error of a failed write that the free space does not explain, such as `EIO` or `EDQUOT`. */
  errorCode: z.string().max(64).optional(),
});
export type DiskReport = z.infer<typeof diskReportSchema>;

/** The default watermark, as a share of `effectiveVolumeBytes`. */
export const WATERMARK_SHARE = 1 / 20;
/** A smaller effective size would leave no time between the warning and the first refused write. */
const LEAST_EFFECTIVE_BYTES = 10 * 1024 ** 3;

/**
 * Returns the volume size from which the default watermark and the low-space warning are derived.
 * On a shared disk, it excludes most of other programs' files.
 * `dataBytes` is doubled so that a dedicated volume counts in full.
 * That margin covers reserved blocks, deleted files that are still open, and writes since the last measurement.
 */
export function effectiveVolumeBytes(
  dataBytes: number,
  disk: Pick<DiskReport, "sizeBytes" | "availableBytes">,
): number {
  return Math.min(disk.sizeBytes, Math.max(LEAST_EFFECTIVE_BYTES, disk.availableBytes + 2 * dataBytes));
}

/**
 * Returns the writable space below which a disk counts as low. That is the case if either rule applies:
 * - The node's data take 80 % of the space that the node can use.
 * - Less than 5 % of the effective volume size is left. This covers volumes that other programs fill.
 */
export function lowRoomBytes(dataBytes: number, volumeBytes: number): number {
  return Math.max(dataBytes / 4, volumeBytes / 20);
}
