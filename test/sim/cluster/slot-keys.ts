/** Keys for the simulation's clients. */

import { hashLayout, slotOf } from "../../../node/meta/slot.ts";

export function slotOfKey(key: string, slotCount: number): number {
  return slotOf(Buffer.from(key), 0, key.length, hashLayout(slotCount));
}

/**
 * Returns one short key for each slot, indexed by slot.
 * Returns an empty array if `slotCount` is not a power of two, because only a Range table can have such a count.
 */
export function findSlotKeys(slotCount: number): string[] {
  if (!Number.isInteger(Math.log2(slotCount))) return [];
  const keys = new Map<number, string>();
  for (const letter of "abcdefghijklmnopqrstuvwxyz") keys.set(slotOfKey(letter, slotCount), letter);
  for (let number = 0; keys.size < slotCount; number++) {
    const slot = slotOfKey(`k${number}`, slotCount);
    if (!keys.has(slot)) keys.set(slot, `k${number}`);
  }
  return [...keys].sort(([a], [b]) => a - b).map(([, key]) => key);
}
