/** Keys that fall into chosen slots. */

import { hashLayout, slotOf } from "../../../node/meta/slot.ts";

/** Returns one key for each slot of a table. The key at index i hashes to slot i. */
export function keysOf(table: string, slotCount: number): string[] {
  return Array.from({ length: slotCount }, (_, slot) => {
    for (let attempt = 0; ; attempt++) {
      const key = `${table}/${slot}:${attempt}`;
      if (slotOf(Buffer.from(key), 0, key.length, hashLayout(slotCount)) === slot) return key;
    }
  });
}
