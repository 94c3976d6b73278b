/**
 * Plans errands, which are single heavy writes (see clients/errands.ts). Decides which errands a cluster supports, and draws the
 * ones that run without a fault after the last step. Pure.
 */

import { ERRANDS, type ErrandName, type ErrandPlace } from "../clients/errands.ts";
import type { Dice } from "./dice.ts";
import { CLUSTER, clusterSettings, type Setup, type Spec } from "./setup.ts";

export const ERRAND_KEY = "b:{errand}";
/**
 * The sizes of large values, in bytes. The largest exceeds both a consistent table's limit on uncommitted data and the size that
 * a node with a memory limit accepts.
 */
const LARGE_SIZES = [1_000_000, 4_000_000, 17_000_000];

export interface CalmErrands {
  /** The spec of the extra table that these errands (heavy writes) run in. */
  readonly spec: Spec;
  readonly names: readonly ErrandName[];
  readonly place: ErrandPlace;
  /** The node that the client connects to. */
  readonly node: number;
}

export function listErrandSizes(setup: Setup): number[] {
  return LARGE_SIZES.slice(0, clusterSettings(setup).memoryBytes === undefined ? undefined : -1);
}

/**
 * Draws the errands that run without a fault. They use the largest value size, and keys in several slots. Their table is
 * consistent or has `minInSyncReplicas`, so it loses no write if a leader fails over for lack of CPU.
 */
export function drawCalmErrands(dice: Dice, setup: Setup): CalmErrands {
  return {
    spec: {
      clusterRef: { name: CLUSTER },
      replicas: 3,
      leaders: "Together",
      ...(dice.chance(0.5) ? { slots: 8 } : { distribution: "Range", splitKeys: ["k"] }),
      ...(dice.chance(0.6) ? { consistency: "Consistent" } : { minInSyncReplicas: 1 }),
    },
    names: dice.shuffle(Object.keys(ERRANDS) as ErrandName[]),
    place: { key: ERRAND_KEY, spansSlots: true, sizeBytes: Math.max(...listErrandSizes(setup)) },
    node: dice.nextBelow(3),
  };
}
