/** What a table's `spec.restore` asked for. The managers keep it, so that another request is not taken for the finished one. Pure. */

import { z } from "zod";

/** The feature level from which it is stored. */
export const RESTORE_SOURCE_LEVEL = 4;
const MAX_FIELDS = 16;

/** By the name of a field of `spec.restore`. The managers only compare the values. */
export const restoreSourceSchema = z
  .record(z.string().regex(/^[A-Za-z]{1,32}$/), z.string().max(4096))
  .refine((source) => Object.keys(source).length <= MAX_FIELDS, `must have at most ${MAX_FIELDS} fields`);
export type RestoreSource = z.infer<typeof restoreSourceSchema>;

/** Why a table that was restored from `done` cannot stand for `wanted`. Undefined if it can, or if one is not known. */
export function findSourceFault(
  table: string,
  done: RestoreSource | undefined,
  wanted: RestoreSource | undefined,
): string | undefined {
  if (done === undefined || wanted === undefined) return undefined;
  const fields = Object.keys({ ...done, ...wanted }).filter((field) => done[field] !== wanted[field]);
  if (fields.length === 0) return undefined;
  const describe = (source: RestoreSource): string =>
    fields.map((field) => (field in source ? `${field} ${JSON.stringify(source[field])}` : `no ${field}`)).join(", ");
  const problem = `table ${table} was restored with ${describe(done)}, and spec.restore has ${describe(wanted)}`;
  return `${problem}; a restore only fills a new table: use another table name, restore in place (docs/operations/restore.md#restore-in-place), or remove spec.restore to keep the table as it is`;
}
