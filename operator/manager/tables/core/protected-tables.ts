/**
 * Tables with neither a password nor `access: Open` (docs/formats/metadata.md, "Passwords"). Pure.
 * From the transition `declaredAccess` on, the topology marks them, and nodes in protected mode refuse their remote clients.
 */

import { hasTransition, THIS_RELEASE } from "../../../../node/base/transitions.ts";
import type { Finding } from "../../../../node/meta/api/findings-api.ts";
import type { NodeLoad, TableSpec } from "../../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import { omitsAccess } from "../../../../node/meta/tables/table-access.ts";
import { makeFinding } from "../../../diagnosis/finding.ts";
import { nameTables } from "../../../diagnosis/wording.ts";
import { type ClusterState, memberIds } from "../../core/cluster-state.ts";

/** The value of `TopologyTable.isProtected` for a table with this spec. */
export function protectionOf({ settings }: ClusterState, spec: TableSpec): true | undefined {
  return (hasTransition(settings, "declaredAccess") && omitsAccess(spec)) || undefined;
}

/** Updates `isProtected` of all tables, as a new feature level or recovered metadata need. Returns `state` if none changes. */
export function markProtected(state: ClusterState): ClusterState {
  const changed = [...state.tables].flatMap(([id, record]) => {
    const isProtected = protectionOf(state, record.spec);
    if (isProtected === record.table.isProtected) return [];
    return [[id, { ...record, table: { ...record.table, isProtected } }] as const];
  });
  return changed.length === 0 ? state : { ...state, tables: new Map([...state.tables, ...changed]) };
}

export type LoadOf = (node: NodeId) => Pick<NodeLoad, "isProtected"> | null | undefined;

/** The names of the tables whose remote clients the next feature level would lock out. */
export function listLevelBlockers(state: ClusterState, loadOf: LoadOf): string[] {
  if (hasTransition(state.settings, "declaredAccess")) return [];
  if (!memberIds(state).some((node) => loadOf(node)?.isProtected)) return [];
  return [...state.tables.values()].filter(({ spec }) => omitsAccess(spec)).map(({ table }) => table.name);
}

export function findLevelBlockers(state: ClusterState, loadOf: LoadOf): Finding[] {
  const tables = listLevelBlockers(state, loadOf).toSorted();
  if (tables.length === 0) return [];
  const level = `feature level ${THIS_RELEASE.featureLevel}`;
  return [
    makeFinding("AccessUndeclared", {
      title: `The rise to ${level} waits for ${nameTables(tables)}`,
      text: `${level} would refuse remote clients, because the spec has neither a password nor access: Open`,
      remedy: "declare one of the two, or start the nodes with --protected-mode false",
      tables,
    }),
  ];
}
