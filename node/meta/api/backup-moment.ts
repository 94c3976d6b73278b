/**
 * The moment of a named backup: the position at which each slot's log ended, as reported by the slot's leader.
 * The managers store the moment until the backup is in the archive (docs/formats/metadata.md, "Named backups").
 *
 * Grammar of `positions`: base64 of (term varint · index varint) for each slot.
 * Example: slot 0 at term 1 and index 300, and slot 1 at term 2 and index 5 = `01 ac 02  02 05` = "AawCAgU=".
 */

import { z } from "zod";
import { ByteReader } from "../../base/bytes/byte-reader.ts";
import { ByteWriter } from "../../base/bytes/byte-writer.ts";
import { OperatingError } from "../../base/errors.ts";
import { countSchema, MAX_TABLES, tableIdSchema, tableNameSchema } from "../schemas.ts";

/** A position in a slot's log. No two entries of a slot have the same term and index. Both are 0 before the first entry. */
export interface SlotPosition {
  readonly term: number;
  readonly index: number;
}

const recordedTableSchema = z.object({
  /** `id` and `hashSeed` together identify the table. A name can be reused, and so can an id after the metadata are restored. */
  id: tableIdSchema,
  hashSeed: z.string().regex(/^[0-9a-f]{16}$/),
  name: tableNameSchema,
  positions: z.base64(),
});
export type RecordedTable = z.infer<typeof recordedTableSchema>;

export const backupMomentSchema = z.object({
  /**
   * The backup's time, which is the earliest time that any leader reported.
   * With a later time, a key could count as expired in the backup although its leader was still serving it.
   */
  timeMs: countSchema,
  tables: z.array(recordedTableSchema).max(MAX_TABLES),
});
export type BackupMoment = z.infer<typeof backupMomentSchema>;

export function encodePositions(positions: readonly SlotPosition[]): string {
  const out = new ByteWriter();
  for (const { term, index } of positions) {
    out.varint(term);
    out.varint(index);
  }
  return out.written().toString("base64");
}

/**
 * Decodes the result of `encodePositions`.
 * @throws OperatingError `BadPositions` if the text is malformed.
 */
export function decodePositions(text: string): SlotPosition[] {
  const fault = (problem: string) => new OperatingError("BadPositions", `a backup's log positions have ${problem}`);
  const input = new ByteReader(fault, Buffer.from(text, "base64"));
  const positions: SlotPosition[] = [];
  while (input.remaining > 0) positions.push({ term: input.varint(), index: input.varint() });
  return positions;
}

/** Negative if `a` was written before `b`. */
export function comparePositions(a: SlotPosition, b: SlotPosition): number {
  return a.term - b.term || a.index - b.index;
}
