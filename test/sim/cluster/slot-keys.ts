/** Keys for the simulation's clients. */

import { hashLayout, slotOf } from "../../../node/meta/slot.ts";

export function slotOfKey(key: string, slotCount: number): number {
  return slotOf(Buffer.from(key), 0, key.length, hashLayout(slotCount));
}

/** One short key for each slot, by slot. */
export function findSlotKeys(slotCount: number): string[] {
  const keys = new Map<number, string>();
  for (const letter of "abcdefghijklmnopqrstuvwxyz") keys.set(slotOfKey(letter, slotCount), letter);
  for (let number = 0; keys.size < slotCount; number++) {
    const slot = slotOfKey(`k${number}`, slotCount);
    if (!keys.has(slot)) keys.set(slot, `k${number}`);
  }
  return [...keys].sort(([a], [b]) => a - b).map(([, key]) => key);
}
