/**
 * Tables of a local cluster whose manifests have neither `passwordSecretRef` nor `access: Open`. Pure.
 * - A new table is open, because the nodes listen only on loopback.
 * - An existing table keeps its password.
 * - A new table that is filled from an archive is refused, because its source may have had a password.
 */

import { OperatingError } from "../../../node/base/errors.ts";
import { findRestoreAccessFault, findStandbyAccessFault } from "../../api/v1alpha1/table/access.ts";
import type { LocalTable } from "./plan.ts";

export function isAccessOmitted({ password, access }: LocalTable): boolean {
  return password === "" && access === undefined;
}

/** Why the table could not be created, or undefined if it could. */
export function findCreationFault({ name, password, access, restore, standby }: LocalTable): string | undefined {
  const spec = { access, passwordSecretRef: password || undefined, restore, replicaOf: standby };
  const fault = findRestoreAccessFault(spec) ?? findStandbyAccessFault(spec);
  return fault && `table ${name}: ${fault}`;
}

/** @throws OperatingError `InvalidManifest` with one line for each of these tables that could not be created. */
export function checkNewTables(tables: readonly LocalTable[]): void {
  const faults = tables.flatMap((table) => findCreationFault(table) ?? []);
  if (faults.length > 0) throw new OperatingError("InvalidManifest", faults.join("\n"));
}

export function describeKeptPassword(table: string): string {
  return (
    `table ${table} keeps its password, which the manifests no longer have: ` +
    "set spec.passwordSecretRef, or set spec.access to Open to remove the password"
  );
}
