/**
 * Keeps a table with `replication: Asynchronous` asynchronous through an upgrade from the previous release. Pure.
 *
 * Managers without the transition `synchronousTables` drop that field, and the next feature level makes every table without it
 * synchronous. So the field is sent only to managers that store it, and the level is held until they have it.
 */

import { hasTransition, PREVIOUS_RELEASE } from "../../../../node/base/transitions.ts";
import type { StatusReply, TableReply, TableSpec } from "../../../../node/meta/api/manager-api.ts";
import { withKeptPassword } from "../../../../node/meta/tables/table-access.ts";

type HeldLevel = { readonly featureLevel?: number };

/**
 * Returns `spec` in the form that the leading manager understands. Sending more would make the stored spec look outdated for ever.
 * @param stored the manager's spec of the table, whose password an old manager keeps only if it is sent again.
 */
export function asStoredBy(
  { featureLevel, maxFeatureLevel = featureLevel }: Pick<StatusReply, "featureLevel" | "maxFeatureLevel">,
  spec: TableSpec,
  stored?: TableSpec,
): TableSpec {
  const manager = { featureLevel: maxFeatureLevel };
  const fields = ["synchronousTables", "declaredAccess", "restoreFollowsLeaders"] as const;
  if (fields.every((transition) => hasTransition(manager, transition))) return spec;
  const { replication: _replication, access: _access, leaders, ...known } = withKeptPassword(spec, stored);
  return leaders === "Together" ? { ...known, leaders } : known;
}

/**
 * Whether the managers have a table that is declared asynchronous, but have not stored that yet.
 * @param optOuts the names of the tables whose manifests say `replication: Asynchronous`.
 */
export function hasUnstoredOptOut(
  optOuts: ReadonlySet<string>,
  stored: readonly Pick<TableReply, "name" | "spec">[],
): boolean {
  return stored.some(({ name, spec }) => optOuts.has(name) && spec.replication !== "Asynchronous");
}

/** Lowers the limit `held` so that the cluster's level cannot gain synchronous tables. A cluster that has them keeps `held`. */
export function holdForOptOuts(held: HeldLevel, cluster: Pick<StatusReply, "featureLevel">): HeldLevel {
  if (hasTransition({ featureLevel: cluster.featureLevel }, "synchronousTables")) return held;
  const { featureLevel } = PREVIOUS_RELEASE;
  return { featureLevel: Math.min(held.featureLevel ?? featureLevel, featureLevel) };
}
