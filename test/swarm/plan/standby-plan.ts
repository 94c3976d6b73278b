/** Draws the standby that follows one of a seed's tables. Pure. */

import type { Dice } from "./dice.ts";
import { drawPromotion, drawReplicaOf } from "./fields.ts";
import { CLUSTER, clusterSettings, type Setup, type Spec, tableSettings, valueAt } from "./setup.ts";

export const STANDBY_TABLE = "standby";

export interface StandbyPlan {
  readonly source: string;
  /** Of the standby while it follows. */
  readonly spec: Spec;
  /** `spec.replicaOf.promote`. */
  readonly promote: Spec;
  /** `pika promote` requests it, and the later manifests lack it. */
  readonly isByVerb: boolean;
}

/** @param setups the first one, and the one after each step. @returns undefined if no table is archived all the time. */
export function drawStandby(
  dice: Dice,
  setups: readonly Setup[],
  steps: readonly { readonly fault: string; readonly table: string }[],
): StandbyPlan | undefined {
  const [first] = setups;
  const backup = first?.cluster.backup as Spec | undefined;
  if (first === undefined || backup === undefined || clusterSettings(first).isLevelHeld) return undefined;
  const isArchived = (setup: Setup, table: string) =>
    (valueAt(setup.cluster, "backup.tables") as string[] | undefined)?.includes(tableSettings(setup, table).name) ??
    true;
  const sources = Object.keys(first.tables)
    .filter((table) => setups.every((setup) => isArchived(setup, table)))
    // A table that is created again is another source.
    .filter((table) => !steps.some((step) => step.fault === "recreate" && step.table === table));
  if (sources.length === 0) return undefined;
  // The table that the first step aims at is the likeliest to lose writes.
  const source = sources.find((table) => table === steps[0]?.table) ?? dice.pick(sources);
  const hasWrongClock = steps.some(({ fault }) => fault === "clock" || fault === "all-clocks");
  return {
    source,
    // With three replicas, no fault of a disk needs a person.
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
