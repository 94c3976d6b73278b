/**
 * Reads and sets a PikaTable's finalizer. The finalizer is present only while deleting the PikaTable would require the operator
 * to delete the table's data, or to empty a Secret of `deliverTo`.
 */

import { PIKA_TABLES } from "../../resources/kinds.ts";
import type { TableContext } from "./context.ts";
import { TABLE_FINALIZER } from "./core/plan-table.ts";
import type { LiveTable } from "./core/table-observation.ts";

/**
 * Adds or removes the finalizer, and returns the PikaTable as it is stored afterwards.
 * The finalizer stays while a delivery is recorded. An operator that is not leading changes nothing.
 */
export async function setFinalizer(
  { live, deliveries, runtime, caches, signal }: TableContext,
  isWanted: boolean,
): Promise<LiveTable> {
  if (!runtime.isLeading || isWanted === hasFinalizer(live)) return live;
  if (!isWanted && deliveries?.records.length) return live;
  const { namespace = "", name = "", resourceVersion, uid, finalizers = [] } = live.metadata;
  const others = finalizers.filter((finalizer) => finalizer !== TABLE_FINALIZER);
  const body = { metadata: { uid, resourceVersion, finalizers: isWanted ? [...others, TABLE_FINALIZER] : others } };
  const written = await runtime.client.merge<LiveTable>(PIKA_TABLES, { scope: { namespace, name }, body, signal });
  caches.tables.put(written);
  return written;
}

export function hasFinalizer({ metadata }: LiveTable): boolean {
  return metadata.finalizers?.includes(TABLE_FINALIZER) ?? false;
}
