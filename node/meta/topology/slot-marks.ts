/**
 * The marks of a slot as one number, as version 2 of the assignment and deltas have them (docs/formats/metadata.md).
 *
 *   bits 0–3  the successor's index + 1, or 0        bit 4  acceptsLoss        bit 5 + i  replica i is a learner
 *   bits 20–23, 24–27  the index + 1 of a move's `from` and `to`, or 0
 *   bits 28–29  `consensus`: 0 none, 1 joining, 2 on, 3 leaving. From feature level 3 on
 *
 * Example: a slot that is handed to its second replica and whose third is a learner has 2 + 128 = 130.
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
 * Returns `slot`, which must have no marks yet, with `marks` applied.
 * Returns undefined if they name a replica that the slot lacks.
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
