/**
 * The parameters of a table's `spec.restore`. The managers store them, so that a different request is not mistaken for the
 * finished restore. Pure.
 */

import { z } from "zod";

const MAX_FIELDS = 16;

/** Maps the field names of `spec.restore` to their values. The managers only compare the values. */
export const restoreSourceSchema = z
  .record(z.string().regex(/^[A-Za-z]{1,32}$/), z.string().max(4096))
  .refine((source) => Object.keys(source).length <= MAX_FIELDS, `must have at most ${MAX_FIELDS} fields`);
export type RestoreSource = z.infer<typeof restoreSourceSchema>;

/**
 * Returns an error message if the finished restore (`done`) differs from the requested one.
 * Returns undefined if they match, or if either is unknown.
 */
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
