/**
 * Load marks: the stored record of each load-based hand-over (docs/formats/metadata.md, "Leaders placed by load"). Pure.
 * A mark keeps other planners from undoing the hand-over. It also sets a cooldown, which grows with each hand-over of the same
 * slot or table.
 */

import { z } from "zod";
import type { NodeId, TableId } from "../../../../node/meta/ids.ts";
import { countSchema, nodeIdSchema, tableIdSchema } from "../../../../node/meta/schemas.ts";

/** The most load-based hand-overs that the metadata remembers. Beyond this, the oldest records are dropped. */
export const MAX_MARKS = 256;

const MINUTE_MS = 60_000;
/** The cooldown after the first load-based hand-over of a slot or table. It doubles with each further hand-over. */
const FIRST_HOLD_MS = 30 * MINUTE_MS;
const MAX_HOLD_MS = 16 * 60 * MINUTE_MS;
/**
 * The shorter cooldown after a load-based hand-over that is not in effect, because it failed or the leader has changed again.
 * After this time, the slot or table may be handed over for load again.
 */
const RETRY_MS = 10 * MINUTE_MS;
/**
 * How long the record of a load-based hand-over is kept.
 * An older record stays while it is still in effect: the receiving node still leads the slot or table, which still has load.
 */
const REMEMBERED_MS = 24 * 60 * MINUTE_MS;

export const loadMarkSchema = z.object({
  table: tableIdSchema,
  /** The slot that was handed over. Absent if a whole `Together` table was handed over. */
  slot: countSchema.optional(),
  from: nodeIdSchema,
  to: nodeIdSchema,
  /** When the hand-over was planned, in ms since 1970. */
  atMs: countSchema,
  /** How many load-based hand-overs the slot or table has had, including this hand-over. */
  count: z.int().min(1),
  /** The loads before the hand-over, in percent of a thread: [the slot or table, node `from`, node `to`]. */
  percents: z.tuple([countSchema, countSchema, countSchema]),
});
export type LoadMark = z.infer<typeof loadMarkSchema>;

export interface UnitId {
  readonly table: TableId;
  readonly slot?: number | undefined;
}

export function keyOfUnit({ table, slot }: UnitId): string {
  return `${table}/${slot ?? "all"}`;
}

export function indexMarks(marks: readonly LoadMark[] = []): ReadonlyMap<string, LoadMark> {
  return new Map(marks.map((mark) => [keyOfUnit(mark), mark]));
}

/** Whether the slot or table is still in its cooldown after a load-based hand-over. `leader` is its current leader. */
export function isHeld(mark: LoadMark | undefined, leader: NodeId, wallMs: number): boolean {
  if (mark === undefined) return false;
  const holdMs = mark.to === leader ? Math.min(MAX_HOLD_MS, FIRST_HOLD_MS * 2 ** (mark.count - 1)) : RETRY_MS;
  return ageOf(mark, wallMs) < holdMs;
}

export function isOld(mark: LoadMark, wallMs: number): boolean {
  return ageOf(mark, wallMs) >= REMEMBERED_MS;
}

/**
 * Returns the time since a load-based hand-over.
 * A wrong clock may have dated the record far in the future. The absolute value makes such a record count as old.
 */
function ageOf({ atMs }: LoadMark, wallMs: number): number {
  return Math.abs(wallMs - atMs);
}
