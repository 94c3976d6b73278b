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

/**
 * Disk space is low when clients may write less than this: the node's data take 80 % of the space that it can use,
 * or less than 5 % of the volume is left. The second rule covers volumes that other programs fill.
 */
export function lowRoomBytes(dataBytes: number, volumeBytes: number): number {
  return Math.max(dataBytes / 4, volumeBytes / 20);
}
