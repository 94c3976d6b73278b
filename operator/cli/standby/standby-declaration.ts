/**
 * Builds the table spec that `pika up` sends to the managers for a standby. Pure.
 * `pika promote` does not edit the manifest, so a promotion that the managers have stored is carried over into the new spec.
 */

import type { TableReply, TableSpec } from "../../../node/meta/api/manager-api.ts";
import type { StandbySpec } from "../../../node/meta/api/standby-api.ts";
import { declareStandby, standbyPlanOf } from "../../api/v1alpha1/table/standby-spec.ts";
import type { LocalTable } from "../local/plan.ts";

type KnownTable = Pick<TableReply, "spec" | "standby">;

/** Adjusts the ordinary table spec `wanted` for a current or former standby. For any other table, returns `wanted` unchanged. */
export function declareLocalStandby(wanted: TableSpec, table: LocalTable, known: KnownTable | undefined): TableSpec {
  const { shape, replicaOf } = table.standby?.plan ?? standbyPlanOf(table, table.name);
  const plan = {
    shape,
    statesUnordered: table.statesUnordered,
    replicaOf: replicaOf && keepPromotion(replicaOf, known),
  };
  return declareStandby(wanted, plan, known);
}

function keepPromotion(wanted: StandbySpec, known: KnownTable | undefined): StandbySpec | undefined {
  const stored = known?.spec.replicaOf?.promote;
  // After the promotion, the manifest can no longer change `promote`, so send the value that the managers have stored.
  // If they have none, `replicaOf` has been removed from the table. Return undefined then, so that applying an old manifest does
  // not add it back.
  if (known?.standby?.state === "Promoted") return stored && { ...wanted, promote: stored };
  return wanted.promote === undefined && stored ? { ...wanted, promote: stored } : wanted;
}

/**
 * Whether some of the table's fields must wait until it is promoted.
 * That is so for a standby that sets `consistency` or `quota.maxBytes`.
 */
export function waitsForPromotion(table: LocalTable, known: KnownTable | undefined): boolean {
  if (table.standby === undefined || known?.standby?.state === "Promoted") return false;
  return table.consistency !== undefined || table.features?.quota?.maxBytes !== undefined;
}
