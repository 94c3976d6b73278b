/** Finds the first generation that a node may allocate after it has opened its database. */

import { readU64 } from "../base/bytes/bytes.ts";
import {
  countersKey,
  droppedGenerationRange,
  type Generation,
  incomingGenerationRange,
  parseDroppedGenerationKey,
} from "./format/key-codec.ts";
import type { Store } from "./store/store.ts";

const READ_MARKS = 1024;

/**
 * Returns a generation above all that have data: those in `slotGenerations`, and those marked as incoming or dropped.
 * The stored counter alone can be too low. A flush encodes it before it waits for the log, and so it can overwrite
 * the higher value that an incoming snapshot has stored meanwhile.
 */
export async function readNextGeneration(store: Store, slotGenerations: Iterable<Generation>): Promise<Generation> {
  const counters = store.getSync(countersKey());
  let next = counters === undefined ? 1 : readU64(counters, 0);
  for (const generation of slotGenerations) next = Math.max(next, generation + 1);
  for (const range of [incomingGenerationRange(), droppedGenerationRange()]) {
    const iterator = store.iterate(range);
    for (let marks = await iterator.next(READ_MARKS); marks.length > 0; marks = await iterator.next(READ_MARKS)) {
      for (const { key } of marks) next = Math.max(next, parseDroppedGenerationKey(key) + 1);
    }
    await iterator.close();
  }
  return next;
}
