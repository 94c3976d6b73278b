/**
 * Lists the deliveries of a PikaTable: the Secrets in its `deliverTo` fields, each with the login that it is to get. Pure.
 * Everything here reads the raw spec, so that an error in another field neither ends a consent nor delays its end.
 */

import type { DeliveryRecord } from "../../../api/v1alpha1/table/delivery.ts";
import { TABLE_FINALIZER } from "../../table/core/plan-table.ts";
import { findConflict } from "../../table/core/successor.ts";
import { clusterNameOf, type LiveTable, type TableSpec, tableNameOf } from "../../table/core/table-observation.ts";

export type Delivery = Omit<DeliveryRecord, "endTime">;

/** Lists the table's deliveries and then its users'. A PikaTable that is being deleted has none. */
export function listDeliveries({ metadata, spec }: LiveTable): Delivery[] {
  if (metadata.deletionTimestamp !== undefined) return [];
  const { deliverTo = [], users = [] } = (spec ?? {}) as Partial<TableSpec>;
  return [
    ...deliverTo.map(({ namespace, name }) => ({ namespace, name })),
    ...users.flatMap((user) =>
      (user.deliverTo ?? []).map(({ namespace, name }) => ({ namespace, name, user: user.name })),
    ),
  ];
}

/** Identifies a delivery among those of one table. */
export function keyOfDelivery({ namespace, name, user = "" }: Delivery): string {
  return `${namespace}/${name}/${user}`;
}

/**
 * Returns the name by which a team asks for a login: the value of the annotation `CONNECTION_FROM`.
 * It has the table's name in the cluster, so it survives a rename of the PikaTable.
 */
export function sourceOf(live: LiveTable, { user }: Delivery): string {
  const table = `${live.metadata.namespace}/${clusterNameOf(live)}/${tableNameOf(live)}`;
  return user === undefined ? table : `${table}/${user}`;
}

/** Whether the stored PikaTable has the status entry and the finalizer that guarantee that the Secret will be emptied. */
export function isRecorded({ metadata, status }: LiveTable, delivery: Delivery): boolean {
  const key = keyOfDelivery(delivery);
  const hasRecord = status?.deliveries?.some((record) => keyOfDelivery(record) === key) ?? false;
  return hasRecord && (metadata.finalizers?.includes(TABLE_FINALIZER) ?? false);
}

/**
 * Finds another PikaTable of the same table that continues a delivery which `live` has ended. The Secret then stays filled.
 * That is so after a rename, and if `live` only waited for the table. Otherwise the word of `live` decides.
 * @param siblings all PikaTables of the cluster.
 */
export function findHeir(live: LiveTable, siblings: readonly LiveTable[], delivery: Delivery): LiveTable | undefined {
  if (live.metadata.deletionTimestamp === undefined && !findConflict(live, siblings)) return undefined;
  const key = keyOfDelivery(delivery);
  const heirs = siblings.filter(
    (other) =>
      other.metadata.uid !== live.metadata.uid &&
      tableNameOf(other) === tableNameOf(live) &&
      listDeliveries(other).some((listed) => keyOfDelivery(listed) === key),
  );
  return heirs.find((heir) => isRecorded(heir, delivery)) ?? heirs[0];
}
