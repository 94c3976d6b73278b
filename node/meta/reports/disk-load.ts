/**
 * The load of the block device that holds a node's data, over the last minute. It includes other processes' use of that device.
 * A node without this report has an unknown load, not an idle disk.
 */

import { z } from "zod";
import { countSchema } from "../schemas.ts";

const millisecondsSchema = z.number().min(0);

export const diskRatesSchema = z.object({ operationsPerSecond: countSchema, bytesPerSecond: countSchema });
export type DiskRates = z.infer<typeof diskRatesSchema>;

export const diskLoadSchema = z.object({
  readsPerSecond: countSchema,
  writesPerSecond: countSchema,
  bytesPerSecond: countSchema,
  /** The typical time of an operation, including its wait in the queue. Absent until the disk has completed one. */
  latencyMs: millisecondsSchema.optional(),
  /** The mean time of a read. Absent if there was none. */
  readLatencyMs: millisecondsSchema.optional(),
  /** Whether operations have queued for most of the minute, so that the disk limits the node. It has hysteresis. */
  isSaturated: z.boolean(),
  /** The highest rates of any minute since the node started. The two may come from different minutes. */
  best: diskRatesSchema,
});
export type DiskLoad = z.infer<typeof diskLoadSchema>;
