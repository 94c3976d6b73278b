/**
 * Draws the faults of a seed. Pure. Purely random draws would rarely reach the hardest cases for replication. Every seed
 * therefore gets a degraded node, a failure of several nodes, and a failure in the middle of a table's reconfiguration.
 * Every second seed also gets one of a cloud's limits, such as a narrow link or a stalled disk.
 */

import { present } from "../../../node/base/assert.ts";
import { CLOUD_FAULTS } from "../faults/cloud-faults.ts";
import type { Fault } from "../faults/fault.ts";
import { FAULTS, type FaultName } from "../faults/faults.ts";
import type { Dice } from "./dice.ts";

export interface DrawnFault {
  readonly name: FaultName;
  /** Whether the fault interrupts an edit that changes a table's replicas, leaders or mode. */
  readonly interrupts?: true;
}

const DEGRADED_NODE: readonly FaultName[] = ["failing-disk", "block", "full-disk"];
const SEVERAL_NODES: readonly FaultName[] = ["stop-all", "kill-two", "accept-loss", "power-cut-all", "stall-and-kill"];
const FAILED_NODE: readonly FaultName[] = ["kill", "crash", "pause", "cut", "power-cut"];
const CLOUD_LIMITS = Object.keys(CLOUD_FAULTS) as FaultName[];
const FREE_STEP_COUNT = 2;
/** The probability that a freely drawn step is only an edit of the manifests, without a fault. */
const EDIT_SHARE = 0.3;

export function drawFaults(dice: Dice, seed: number): DrawnFault[] {
  // Consecutive seeds rotate through the faults of each list. The rotation shifts by one every hundred seeds, so that it does not
  // stay correlated with other choices that depend on the seed modulo a small number.
  const turn = seed + Math.floor(seed / 100);
  const inTurn = [DEGRADED_NODE, SEVERAL_NODES].map((names) => present(names[turn % names.length], "a fault"));
  const others = (Object.keys(FAULTS) as FaultName[]).filter(
    (name) => ![...DEGRADED_NODE, ...SEVERAL_NODES].includes(name),
  );
  // Favour the faults that are common in practice: simple failures and maintenance of one node. These have `overlapsEdits`.
  const weightOf = (name: FaultName) => ((FAULTS[name] as Fault).overlapsEdits ? 2.5 : 1);
  const free = Array.from({ length: FREE_STEP_COUNT }, () =>
    dice.chance(EDIT_SHARE) ? "edit" : dice.pickWeighted(others, weightOf),
  );
  if (turn % 2 === 0) free[0] = present(CLOUD_LIMITS[(turn / 2) % CLOUD_LIMITS.length], "a fault");
  return dice.shuffle<DrawnFault>([
    { name: dice.pick(FAILED_NODE), interrupts: true },
    ...[...inTurn, ...free].map((name) => ({ name })),
  ]);
}
