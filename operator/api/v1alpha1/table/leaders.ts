/**
 * Resolves `spec.leaders` for the table spec that the operator and `pika up` send to the managers. Pure.
 *
 * The managers read an absent value as Spread, so the default of a manifest is applied here:
 * - An existing table keeps its value.
 * - A table that is restored takes its source's value (manager/backup/core/source-leaders.ts). So does a standby (standby-spec.ts).
 * - A Range table, or one with `clientRouting: Redirect`, is Spread, because both exist to use many leaders.
 * - Any other table is Together.
 */

import type { TableReply, TableSpec } from "../../../../node/meta/api/manager-api.ts";

export const LEADERS = ["Spread", "Together"] as const;
export type Leaders = (typeof LEADERS)[number];

type KnownTable = Pick<TableReply, "spec" | "restore" | "standby">;

/**
 * Returns `wanted` with the effective `leaders`. Spread is sent as an absent value, as the managers have always stored it.
 * Only an unfinished restore names it, because an absent value would follow the source there.
 * @param wanted its `leaders` is the manifest's.
 * @param last the value in the PikaTable's status. It applies if the managers have lost the table.
 */
export function withLeaders(wanted: TableSpec, known: KnownTable | undefined, last?: Leaders): TableSpec {
  const { leaders: stated, ...rest } = wanted;
  const leaders = stated ?? (known ? known.spec.leaders : (last ?? defaultLeadersOf(wanted)));
  const isRestoring = wanted.restore && (known === undefined || known.restore?.state === "restoring");
  return leaders === "Together" || (leaders === "Spread" && isRestoring) ? { ...rest, leaders } : rest;
}

function defaultLeadersOf({ restore, clientRouting, splitKeys }: TableSpec): Leaders | undefined {
  if (restore) return undefined;
  return clientRouting === "Redirect" || splitKeys !== undefined ? "Spread" : "Together";
}

/** The table's effective `leaders`. Undefined while the table may still take the value of its source. */
export function presentLeadersOf({ spec, restore, standby }: KnownTable): Leaders | undefined {
  const isUndecided = standby?.state === "Waiting" || (spec.restore && restore?.state === "restoring");
  return spec.leaders ?? (isUndecided ? undefined : "Spread");
}
