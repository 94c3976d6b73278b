/**
 * Validates `spec.replicaOf` of a PikaTable, and derives the table spec to send to the managers. Pure.
 * Invariants:
 * - The operator never makes a standby writable. Only the managers do, after a promotion.
 * - The operator never turns a table that has data into a standby.
 */

import type { TableReply, TableSpec } from "../../../../node/meta/api/manager-api.ts";
import type { StandbyStatus } from "../../../../node/meta/api/standby-api.ts";
import { specInForce } from "../../../api/v1alpha1/cluster/stored-spec.ts";
import { findSelfReference } from "../../../api/v1alpha1/table/replica-of.ts";
import { declareStandby, standbyPlanOf, withAdoptedShape } from "../../../api/v1alpha1/table/standby-spec.ts";
import { type Blocker, fail } from "../../core/task.ts";
import { isOwn } from "../../table/core/plan-users.ts";
import { awaitsPromotion, type TableObservation, tableNameOf } from "../../table/core/table-observation.ts";

/** Returns what the managers report about this PikaTable's standby. */
export function ownStandbyOf(observation: TableObservation, known: TableReply | undefined): StandbyStatus | undefined {
  return isOwn(observation, known) ? known.standby : undefined;
}

/** Whether the table has `replicaOf`, and neither the managers nor the status say that it is promoted. */
export function isStandbyDue(observation: TableObservation, known: TableReply | undefined): boolean {
  return awaitsPromotion(observation.live) && ownStandbyOf(observation, known)?.state !== "Promoted";
}

/**
 * Returns the table spec `wanted`, with the standby settings from `spec.replicaOf` added.
 * The exception is a promoted standby that the managers no longer know as one, because they have lost their metadata.
 * If the PikaTable's status records the promotion, the table is declared as an ordinary table.
 * Declaring it as a standby would refill it with the old source's data.
 */
export function withStandby(
  { live, spec }: TableObservation,
  known: TableReply | undefined,
  wanted: TableSpec,
): TableSpec {
  const plan = standbyPlanOf(spec, tableNameOf(live));
  if (known?.standby || live.status?.standby?.promotedTime === undefined) return declareStandby(wanted, plan, known);
  return known ? withAdoptedShape(wanted, plan.shape, known.spec) : wanted;
}

const START_AGAIN = "delete this PikaTable, and create it again";

/** Checks `spec.replicaOf`. If an error is returned, the table's spec must not be sent to the managers. */
export function findStandbyFault(observation: TableObservation, known: TableReply | undefined): Blocker | undefined {
  const { live, spec, cluster } = observation;
  const { replicaOf } = spec;
  if (!replicaOf) {
    if (known?.standby === undefined || known.standby.state === "Promoted") return undefined;
    const problem = `the cluster's table ${known.name} is a standby that has not been promoted`;
    return fail("Immutable", `spec.replicaOf is missing, and ${problem}: ${START_AGAIN} with its spec.replicaOf`);
  }
  if (!awaitsPromotion(live)) return undefined;
  if (known) {
    const isPromoted = known.standby?.state === "Promoted";
    if (known.standby && (!isPromoted || replicaOf.promote)) return undefined;
    const problem = `the cluster already has a table ${known.name}, which ${isPromoted ? "has been promoted" : "is no standby"}`;
    const remedy = `${START_AGAIN} with another table name, or without spec.replicaOf to adopt the table. To replace the table, adopt it with deletionPolicy Delete and delete it first`;
    return fail("Immutable", `spec.replicaOf: ${problem}: ${remedy}`);
  }
  const itself = findSelfReference(replicaOf, {
    tableName: tableNameOf(live),
    clusterId: cluster?.status?.clusterID,
    backup: specInForce(cluster)?.backup,
  });
  return itself === undefined ? undefined : fail("InvalidSpec", `spec.replicaOf ${itself}`);
}
