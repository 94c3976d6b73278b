/**
 * Holds back the upgrade of a cluster that is too old until each table has a password or `access: Open`. Pure.
 * The answer does not change while a manager restarts or the cluster is suspended, because the status records the open tables.
 */

import { listSome } from "../../../../node/base/text/list-some.ts";
import { MAX_TABLES } from "../../../../node/meta/schemas.ts";
import { declaresAccess } from "../../../api/v1alpha1/table/access.ts";
import { PASSWORD_UNKNOWN } from "../../../api/v1alpha1/table/password-ref.ts";
import type { ClusterObservation, ClusterStatus } from "../../core/cluster-observation.ts";
import { isTooOld, isUnsupported } from "../../core/old-version.ts";
import { type Blocker, waitFor } from "../../core/task.ts";

/** All names must fit into one condition message. `status.openTables` has the rest. */
const MAX_LISTED = 50;

export function findOpenTablesFault(observation: ClusterObservation): Blocker | undefined {
  const { version } = observation.spec;
  if (version === "" || isUnsupported(version) || !isTooOld(observation.live)) return undefined;
  const names = listUndeclared(observation);
  if (names.length === 0) return undefined;
  return waitFor(
    "OpenTables",
    `spec.version: ${version} waits for the tables without a password (${listSome(names, { max: MAX_LISTED })}): ` +
      "set spec.passwordSecretRef in the PikaTable of each, or spec.access to Open. " +
      "An open table accepts any password, so give its clients the new one first",
  );
}

/** Computes `status.openTables`. Only a cluster that has the upgrade ahead of it needs that field. */
export function openTablesPartOf(observation: ClusterObservation): Pick<ClusterStatus, "openTables"> {
  const openTables = isTooOld(observation.live) ? listOpen(observation).slice(0, MAX_TABLES) : [];
  return openTables.length === 0 ? {} : { openTables };
}

/** The tables that had no password when the managers last answered. */
function listOpen({ live, openTables }: ClusterObservation): string[] {
  return (openTables ?? live.status?.openTables ?? []).toSorted();
}

function listUndeclared(observation: ClusterObservation): string[] {
  const { openTables, tableAccess = [] } = observation;
  // Managers that answer must have stored a new password. Without them, the PikaTable's word has to do, or a suspended cluster
  // could never be upgraded.
  const settled = tableAccess.filter(({ spec }) => (openTables ? spec.access === "Open" : declaresAccess(spec)));
  // A cluster that was suspended under an earlier operator has no record. Its tables are open unless their status shows a password.
  const presumed = (openTables ? [] : tableAccess).filter(
    ({ status }) =>
      status?.slots !== undefined &&
      !status.generatedSecret?.inUse &&
      !status.conditions?.some(({ type }) => type === PASSWORD_UNKNOWN),
  );
  const open = new Set([...listOpen(observation), ...presumed.map(({ name }) => name)]);
  return [...open.difference(new Set(settled.map(({ name }) => name)))].toSorted();
}
