/**
 * The marks of a slot as one number, as version 2 of the assignment and deltas have them (docs/formats/metadata.md).
 *
 *   bits 0–3  the successor's index + 1, or 0        bit 4  acceptsLoss        bit 5 + i  replica i is a learner
 *
 * Example: a slot that is handed to its second replica and whose third is a learner has 2 + 128 = 130.
 */

import type { SlotAssignment } from "./topology.ts";

const SUCCESSOR_MASK = 15;
const ACCEPTS_LOSS = 16;
const FIRST_LEARNER = 32;

export function marksOf({ replicas, successor, acceptsLoss }: SlotAssignment): number {
  let marks = acceptsLoss ? ACCEPTS_LOSS : 0;
  for (const [i, { id, isLearner }] of replicas.entries()) {
    if (id === successor) marks |= i + 1;
    if (isLearner) marks |= FIRST_LEARNER << i;
  }
  return marks;
}

/** A slot without marks, with these. Undefined where they name a replica that it does not have. */
export function withMarks(slot: SlotAssignment, marks: number): SlotAssignment | undefined {
  if (marks === 0) return slot;
  const { length } = slot.replicas;
  if (marks >= FIRST_LEARNER << length || (marks & SUCCESSOR_MASK) > length) return undefined;
  const successor = slot.replicas[(marks & SUCCESSOR_MASK) - 1]?.id;
  return {
    ...slot,
    replicas: slot.replicas.map((replica, i) =>
      marks & (FIRST_LEARNER << i) ? { ...replica, isLearner: true } : replica,
    ),
    ...(successor !== undefined && { successor }),
    ...((marks & ACCEPTS_LOSS) !== 0 && { acceptsLoss: true }),
  };
}
