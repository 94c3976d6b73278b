/** Draws the standby that follows one of a seed's tables. Pure. */

import type { Dice } from "./dice.ts";
import { drawPromotion, drawReplicaOf } from "./fields.ts";
import { CLUSTER, type Setup, type Spec, tableSettings, valueAt } from "./setup.ts";

export const STANDBY_TABLE = "standby";

export interface StandbyPlan {
  readonly source: string;
  /** The standby's spec before its promotion. */
  readonly spec: Spec;
  /** The value for `spec.replicaOf.promote` at the end of the run. */
  readonly promote: Spec;
  /** Whether the standby is promoted with `pika promote` and not through its manifest. Later manifests then omit `promote`. */
  readonly isByVerb: boolean;
}

/**
 * Draws a standby. Returns undefined if no table is archived throughout the run.
 * @param setups the initial setup, followed by the setup after each step.
 */
export function drawStandby(
  dice: Dice,
  setups: readonly Setup[],
  steps: readonly { readonly fault: string; readonly table: string }[],
): StandbyPlan | undefined {
  const [first] = setups;
  const backup = first?.cluster.backup as Spec | undefined;
  if (first === undefined || backup === undefined) return undefined;
  const isArchived = (setup: Setup, table: string) =>
    (valueAt(setup.cluster, "backup.tables") as string[] | undefined)?.includes(tableSettings(setup, table).name) ??
    true;
  const sources = Object.keys(first.tables)
    .filter((table) => setups.every((setup) => isArchived(setup, table)))
    // Exclude tables that a step recreates, because a standby treats the new table as a different source.
    .filter((table) => !steps.some((step) => step.fault === "recreate" && step.table === table));
  if (sources.length === 0) return undefined;
  // Prefer the table that the first step targets, because it is the most likely to lose writes.
  const source = sources.find((table) => table === steps[0]?.table) ?? dice.pick(sources);
  const hasWrongClock = steps.some(({ fault }) => fault === "clock" || fault === "all-clocks");
  return {
    source,
    // Use three replicas, so that no disk fault needs manual repair.
    spec: {
      clusterRef: { name: CLUSTER },
      replicas: 3,
      ...(tableSettings(first, source).isApproximate && { keyCount: "Approximate" }),
      replicaOf: drawReplicaOf(dice, tableSettings(first, source).name, backup),
    },
    promote: drawPromotion(dice, hasWrongClock),
    isByVerb: dice.chance(0.5),
  };
}
