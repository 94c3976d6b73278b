/** Quota changes in a local cluster's manifests that are held back until the user confirms them. Pure. */

import { dropAbsent } from "../../../node/base/plain-data.ts";
import { parseSize } from "../../../node/base/text/sizes.ts";
import type { PutTableRequest, TableSpec } from "../../../node/meta/api/manager-api.ts";
import { nameOfTable, type PikaTable } from "../../api/v1alpha1/pika-table.ts";
import { CONFIRM_EVICTION, type QuotaHold, readConfirmation } from "../../api/v1alpha1/table/eviction-guard.ts";
import { describeFinding } from "../../diagnosis/finding.ts";
import { explainHeldQuota } from "../../diagnosis/rules/evictions.ts";

/** The quota changes that wait for confirmation, by table name. */
export type QuotaHolds = ReadonlyMap<string, QuotaHold>;

/** A `quota.maxBytes` below this number and without a unit causes a warning, because the unit was probably forgotten. */
const MIN_PLAUSIBLE_BYTES = 100_000;

/**
 * Returns the table spec to send to the managers. If `hold` is set, the new quota still needs the user's confirmation.
 * The spec then keeps the old size limit and eviction policy, and the new ones are only reported, in `heldQuota`.
 */
export function applyHold(
  spec: TableSpec,
  hold: QuotaHold | undefined,
): Pick<PutTableRequest, "heldQuota"> & { spec: TableSpec } {
  if (hold === undefined) return { spec };
  return { spec: dropAbsent({ ...spec, quota: hold.quota }) as TableSpec, heldQuota: hold.held };
}

export function describeHolds(holds: QuotaHolds): string[] {
  return [...holds].map(
    ([name, { held, bytes }]) => `table ${name}: ${describeFinding(explainHeldQuota(held, bytes))}`,
  );
}

/** Returns warnings about a quota that is valid but probably a mistake, such as a small `maxBytes` without a unit. */
export function listQuotaWarnings(table: PikaTable): string[] {
  const { maxBytes = "" } = table.spec.quota ?? {};
  const confirmation = readConfirmation(table.metadata);
  const notes: string[] = [];
  if (/^\d+$/.test(maxBytes) && Number(maxBytes) < MIN_PLAUSIBLE_BYTES)
    notes.push(
      `spec.quota.maxBytes has no unit, so it means ${maxBytes} bytes; write ${maxBytes}Mi or ${maxBytes}Gi for more`,
    );
  if (confirmation !== undefined && (parseSize(confirmation) ?? -1) !== parseSize(maxBytes))
    notes.push(
      `the annotation ${CONFIRM_EVICTION} differs from spec.quota.maxBytes and confirms nothing; correct or remove it`,
    );
  return notes.map((note) => `table ${nameOfTable(table)}: ${note}`);
}
