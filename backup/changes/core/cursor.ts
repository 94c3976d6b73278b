/** How far the changes of a table have been read (docs/formats/changes.md). It is plain data, and is never changed in place. */

import { z } from "zod";
import { clusterIdSchema, countSchema, tableNameSchema } from "../../../node/meta/schemas.ts";

export const CURSOR_FORMAT = 1;

const placeSchema = z.object({ term: countSchema, index: countSchema });

const slotSchema = z.object({
  // The next five fields record how far this slot's log has been read. See TrailState.
  newest: placeSchema,
  end: placeSchema,
  newestMs: countSchema,
  completeMs: z.int(),
  archiver: z.string().max(16),
  /**
   * True once the slot's log has reached `sinceMs`.
   * All further entries are then reported, even if a new leader with a slow clock gives them earlier times.
   */
  hasBegun: z.boolean(),
});

export const cursorSchema = z.object({
  format: z.literal(CURSOR_FORMAT),
  clusterId: clusterIdSchema,
  table: tableNameSchema,
  folder: z.string(),
  sinceMs: countSchema,
  /** Whether the archive reached back to `sinceMs` when the cursor was created. */
  isSinceKept: z.boolean(),
  // The next two fields record which log objects have been read. See LogMark.
  floorMs: countSchema,
  archivers: z.record(z.string().regex(/^[0-9a-f]{16}$/), countSchema),
  /** The reader's position in each slot's log. An element is null until a log object mentions a position for that slot. */
  slots: z.array(slotSchema.nullable()).min(1),
});
export type Cursor = z.infer<typeof cursorSchema>;
