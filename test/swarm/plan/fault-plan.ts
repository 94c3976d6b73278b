/**
 * Draws the faults of a seed. Pure. Free draws alone would rarely reach the situations in which replication is hardest, so every
 * seed has a degraded node, a failure of several nodes, and a failure in the middle of a table's reconfiguration.
 */

import { present } from "../../../node/base/assert.ts";
import type { Fault } from "../faults/fault.ts";
import { FAULTS, type FaultName } from "../faults/faults.ts";
import type { Dice } from "./dice.ts";

export interface DrawnFault {
  readonly name: FaultName;
  /** The fault interrupts an edit that changes the replicas, the leaders or the mode of a table. */
  readonly interrupts?: true;
}

const DEGRADED_NODE: readonly FaultName[] = ["failing-disk", "block", "full-disk"];
const SEVERAL_NODES: readonly FaultName[] = ["stop-all", "kill-two", "accept-loss", "power-cut-all", "stall-and-kill"];
const FAILED_NODE: readonly FaultName[] = ["kill", "crash", "pause", "cut", "power-cut"];
const FREE_STEP_COUNT = 2;
/** The share of free steps that are only an edit. */
const EDIT_SHARE = 0.3;

export function drawFaults(dice: Dice, seed: number): DrawnFault[] {
  // Consecutive seeds take turns. The turn slips every hundred seeds, because other choices also depend on the seed's remainders.
  const turn = seed + Math.floor(seed / 100);
  const inTurn = [DEGRADED_NODE, SEVERAL_NODES].map((names) => present(names[turn % names.length], "a fault"));
  const others = (Object.keys(FAULTS) as FaultName[]).filter(
    (name) => ![...DEGRADED_NODE, ...SEVERAL_NODES].includes(name),
  );
  // The plain failures and the maintenance of one node are the common faults.
  const weightOf = (name: FaultName) => ((FAULTS[name] as Fault).overlapsEdits ? 2.5 : 1);
  const free = Array.from({ length: FREE_STEP_COUNT }, () =>
    dice.chance(EDIT_SHARE) ? "edit" : dice.pickWeighted(others, weightOf),
  );
  return dice.shuffle<DrawnFault>([
    { name: dice.pick(FAILED_NODE), interrupts: true },
    ...[...inTurn, ...free].map((name) => ({ name })),
  ]);
}
