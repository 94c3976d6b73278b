/**
 * Packs the optional fields of a `SlotAssignment`, called its marks, into one number.
 * Topology deltas and version 2 of the encoded assignment use this form (docs/formats/metadata.md).
 * An index refers to `replicas`.
 *
 *   bits 0–3    the index + 1 of `successor`, or 0
 *   bit 4       `acceptsLoss`
 *   bit 5 + i   replica i is a learner
 *   bits 20–23  the index + 1 of `move.from`, or 0
 *   bits 24–27  the index + 1 of `move.to`, or 0
 *   bits 28–29  `consensus`: 0 none, 1 joining, 2 on, 3 leaving
 *
 * Example: if the second replica is the successor and the third is a learner, the number is 2 + 128 = 130.
 */

import type { SlotAssignment } from "./topology.ts";

const INDEX_MASK = 15;
const ACCEPTS_LOSS = 16;
const FIRST_LEARNER = 32;
const FROM_SHIFT = 20;
const TO_SHIFT = 24;
const CONSENSUS_SHIFT = 28;
const CONSENSUS = [undefined, "joining", "on", "leaving"] as const;

export function marksOf({ replicas, successor, acceptsLoss, move, consensus }: SlotAssignment): number {
  let marks = (acceptsLoss ? ACCEPTS_LOSS : 0) | (CONSENSUS.indexOf(consensus) << CONSENSUS_SHIFT);
  for (const [i, { id, isLearner }] of replicas.entries()) {
    if (id === successor) marks |= i + 1;
    if (isLearner) marks |= FIRST_LEARNER << i;
    if (id === move?.from) marks |= (i + 1) << FROM_SHIFT;
    if (id === move?.to) marks |= (i + 1) << TO_SHIFT;
  }
  return marks;
}

/**
 * The inverse of `marksOf`: returns `slot` with the optional fields that `marks` encodes. `slot` must not have any of them yet.
 * Returns undefined if `marks` refers to a replica that the slot lacks.
 */
export function withMarks(slot: SlotAssignment, marks: number): SlotAssignment | undefined {
  if (marks === 0) return slot;
  const [successor, from, to] = [0, FROM_SHIFT, TO_SHIFT].map(
    (shift) => slot.replicas[((marks >> shift) & INDEX_MASK) - 1]?.id,
  );
  const consensus = CONSENSUS[(marks >> CONSENSUS_SHIFT) & 3];
  const marked: SlotAssignment = {
    ...slot,
    replicas: slot.replicas.map((replica, i) =>
      marks & (FIRST_LEARNER << i) ? { ...replica, isLearner: true } : replica,
    ),
    ...(successor !== undefined && { successor }),
    ...((marks & ACCEPTS_LOSS) !== 0 && { acceptsLoss: true }),
    ...(from !== undefined && from !== to && { move: { from, ...(to !== undefined && { to }) } }),
    ...(consensus !== undefined && { consensus }),
  };
  return marksOf(marked) === marks ? marked : undefined;
}
