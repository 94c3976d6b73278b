/** The disk report in a node's heartbeat. */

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
/**
 * The lower bound of `effectiveVolumeBytes`, unless the volume itself is smaller.
 * Below this size, the low-space warning would come too shortly before the node refuses writes.
 */
const LEAST_EFFECTIVE_BYTES = 10 * 1024 ** 3;

/**
 * Returns the volume size from which the default watermark and the low-space warning are derived.
 * It is the free space plus twice the node's data, so most of other programs' files on a shared disk do not count.
 * The factor of two lets a dedicated volume count in full, although `dataBytes` misses some of its used space: reserved blocks,
 * deleted files that are still open, and writes since the last measurement.
 */
export function effectiveVolumeBytes(
  dataBytes: number,
  disk: Pick<DiskReport, "sizeBytes" | "availableBytes">,
): number {
  return Math.min(disk.sizeBytes, Math.max(LEAST_EFFECTIVE_BYTES, disk.availableBytes + 2 * dataBytes));
}

/**
 * Returns the threshold of the low-space warning, in bytes that the node can still write. It is the higher of two values:
 * - A quarter of the node's data. At that point, the data take 80 % of the space that the node can use.
 * - 5 % of the effective volume size. This catches a volume that other programs are filling.
 */
export function lowRoomBytes(dataBytes: number, volumeBytes: number): number {
  return Math.max(dataBytes / 4, volumeBytes / 20);
}
