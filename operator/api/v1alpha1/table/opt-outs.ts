/**
 * Keeps a table with `replication: Asynchronous` asynchronous through an upgrade from the previous release. Pure.
 *
 * Managers without the transition `synchronousTables` drop that field, and the next feature level makes every table without it
 * synchronous. So the field is sent only to managers that store it, and the level is held until they have it.
 */

import { hasTransition, PREVIOUS_RELEASE } from "../../../../node/base/transitions.ts";
import type { StatusReply, TableReply, TableSpec } from "../../../../node/meta/api/manager-api.ts";

type HeldLevel = { readonly featureLevel?: number };

/** Returns `spec` as the leading manager would store it. Sending more would make the stored spec look outdated for ever. */
export function asStoredBy(
  { featureLevel, maxFeatureLevel = featureLevel }: Pick<StatusReply, "featureLevel" | "maxFeatureLevel">,
  spec: TableSpec,
): TableSpec {
  if (hasTransition({ featureLevel: maxFeatureLevel }, "synchronousTables")) return spec;
  const { replication: _replication, ...known } = spec;
  return known;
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
