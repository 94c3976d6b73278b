/**
 * The rules for two PikaTables that declare the same table. Pure.
 * When a PikaTable is renamed, GitOps tools create the new object before they delete the old one.
 * So a brief conflict is normal and must lose no data.
 */

import type { TableReply } from "../../../../node/meta/api/manager-api.ts";
import { DEFAULT_SLOTS, findRangeChange, keyLayoutOf } from "../../../api/v1alpha1/table/distribution.ts";
import { findKeyCountChange, storedKeyCount } from "../../../api/v1alpha1/table/key-count.ts";
import { declareStandby, standbyPlanOf } from "../../../api/v1alpha1/table/standby-spec.ts";
import { type Blocker, waitFor } from "../../core/task.ts";
import { clusterNameOf, type LiveTable, type TableSpec, tableNameOf } from "./table-observation.ts";

/**
 * How long two PikaTables may declare the same table before the newer one becomes `Stalled`.
 * A brief conflict is normal when a PikaTable is renamed, because Flux and Helm delete the old object a few seconds later.
 */
export const CONFLICT_DEADLINE_MS = 60_000;

/** Returns a blocker while an older PikaTable in `siblings` declares the same table as `live`. */
export function findConflict(live: LiveTable, siblings: readonly LiveTable[]): Blocker | undefined {
  const name = tableNameOf(live);
  const older = siblings.filter((other) => tableNameOf(other) === name && isOlder(other, live));
  const staying = older.find(({ metadata }) => metadata.deletionTimestamp === undefined);
  if (staying) {
    const problem = `PikaTable ${staying.metadata.name} is older and has the table ${name} already`;
    return waitFor("Conflict", `${problem}: delete one of the two PikaTables`);
  }
  const [leaving] = older;
  return (
    leaving && waitFor("Terminating", `PikaTable ${leaving.metadata.name} has the table ${name}, and is being deleted`)
  );
}

/**
 * Finds another PikaTable that declares the same table as the PikaTable `deleted`, and can adopt that table with its data.
 * @param tables all PikaTables of the namespace.
 */
export function findSuccessor(
  deleted: LiveTable,
  tables: readonly LiveTable[],
  known: TableReply,
): LiveTable | undefined {
  return tables.find(
    (other) =>
      other.metadata.deletionTimestamp === undefined &&
      clusterNameOf(other) === clusterNameOf(deleted) &&
      tableNameOf(other) === known.name &&
      canAdopt(other, known),
  );
}

/**
 * Whether the PikaTable `table` can adopt the existing table `known` with its data.
 * If no PikaTable can, the data are deleted. So an error that the user can still fix, such as a missing Secret, does not count.
 */
function canAdopt(table: LiveTable, known: TableReply): boolean {
  const spec = { slots: DEFAULT_SLOTS, ...(table.spec as Partial<TableSpec>) };
  if (spec.restore || spec.replicaOf) return false;
  if (known.standby && known.standby.state !== "Promoted") return false;
  const { splitKeys: _, ...stored } = known.spec;
  const ordinary = { ...stored, ...keyLayoutOf(spec), keyCount: storedKeyCount(spec) };
  const wanted = declareStandby(ordinary, standbyPlanOf(spec, known.name), known);
  const change = findRangeChange(known.spec, wanted) ?? findKeyCountChange(known.spec, wanted);
  return wanted.slots === known.spec.slots && change === undefined;
}

function isOlder(a: LiveTable, b: LiveTable): boolean {
  const age = ({ metadata }: LiveTable) => [metadata.creationTimestamp ?? "", metadata.uid ?? ""] as const;
  const [aTime, aUid] = age(a);
  const [bTime, bUid] = age(b);
  return aTime === bTime ? aUid < bUid : aTime < bTime;
}
