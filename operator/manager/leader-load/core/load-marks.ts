/**
 * The stored record of each leader that was placed by load (docs/formats/metadata.md, "Leaders placed by load"). Pure.
 * A mark keeps other planners from undoing the hand-over, and makes the unit wait longer after each further one.
 */

import { z } from "zod";
import type { NodeId, TableId } from "../../../../node/meta/ids.ts";
import { countSchema, nodeIdSchema, tableIdSchema } from "../../../../node/meta/schemas.ts";

/** Managers of 0.3.0 would erase the marks, and its nodes report no loads of slots. */
export const LOAD_SPREAD_LEVEL = 4;
/** Beyond this the oldest marks are dropped. */
export const MAX_MARKS = 256;

const MINUTE_MS = 60_000;
/** A unit stays for so long after its first hand-over by load, and twice as long after each further one. */
const FIRST_HOLD_MS = 30 * MINUTE_MS;
const MAX_HOLD_MS = 16 * 60 * MINUTE_MS;
/** The wait if the hand-over failed, or if the unit has lost that leader since. */
const RETRY_MS = 10 * MINUTE_MS;
/** An older mark stays only while its unit is busy on the node that it names. */
const REMEMBERED_MS = 24 * 60 * MINUTE_MS;

export const loadMarkSchema = z.object({
  table: tableIdSchema,
  /** Absent for a whole `Together` table. */
  slot: countSchema.optional(),
  from: nodeIdSchema,
  to: nodeIdSchema,
  /** Since 1970. */
  atMs: countSchema,
  /** The unit's hand-overs by load, including this one. */
  count: z.int().min(1),
  /** The loads of the unit, of `from` and of `to` before the hand-over, in percent of a thread. */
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

/** Whether the unit, which `leader` leads now, must not be handed over by load yet. */
export function isHeld(mark: LoadMark | undefined, leader: NodeId, wallMs: number): boolean {
  if (mark === undefined) return false;
  const holdMs = mark.to === leader ? Math.min(MAX_HOLD_MS, FIRST_HOLD_MS * 2 ** (mark.count - 1)) : RETRY_MS;
  return ageOf(mark, wallMs) < holdMs;
}

export function isOld(mark: LoadMark, wallMs: number): boolean {
  return ageOf(mark, wallMs) >= REMEMBERED_MS;
}

/** A mark from a manager whose clock was far ahead counts as old. */
function ageOf({ atMs }: LoadMark, wallMs: number): number {
  return Math.abs(wallMs - atMs);
}
