/**
 * Walks and random picks over a hash that may hold any number of expired fields. Both go by stored positions, so that passing
 * an expired field counts as work, and no step is longer for it.
 */

import type { Prng } from "../../base/prng.ts";
import { isPauseDue, type Steps } from "../../base/steps.ts";
import type { Hash } from "../../datatypes/collections/hash.ts";
import { samplePositions } from "../../datatypes/sampling.ts";

/** Drawing until a live field is hit is cheaper than a walk while at most one in so many live fields is wanted. */
const SPARSE_SHARE = 8;

/** An open hash as the collection of its stored fields. */
export class StoredFields {
  /** Whether the field that `next` has moved to is live. */
  isLive = false;
  readonly #hash: Hash;

  constructor(hash: Hash) {
    this.#hash = hash;
  }

  count(): number {
    return this.#hash.storedCount();
  }

  sizeBytes(): number {
    return this.#hash.sizeBytes();
  }

  seek(index: number): void {
    this.#hash.seek(index);
  }

  next(): boolean {
    if (!this.#hash.nextStored()) return false;
    this.isLive = !this.#hash.isExpired();
    return true;
  }
}

/** The stored positions of live fields, each as likely as any other. `count` is that of HRANDFIELD. */
export function* pickLivePositions(hash: Hash, random: Prng, count: number): Steps<Iterable<number>> {
  const fields = new StoredFields(hash);
  const liveCount = hash.count();
  const wantedCount = count < 0 ? -count : Math.min(count, liveCount);
  if (wantedCount * SPARSE_SHARE <= liveCount) return yield* drawLive(fields, random, count);
  const live = new Float64Array(liveCount);
  fields.seek(0);
  for (let position = 0, found = 0; found < liveCount && fields.next(); position++) {
    if (fields.isLive) live[found++] = position;
    if (isPauseDue()) yield;
  }
  if (count >= 0) return samplePositions(random, wantedCount, liveCount).map((rank) => live[rank] as number);
  return new Float64Array(wantedCount).map(() => live[random.nextBelow(liveCount)] as number);
}

function* drawLive(fields: StoredFields, random: Prng, count: number): Steps<number[]> {
  const positions: number[] = [];
  const taken = new Set<number>();
  while (positions.length < Math.abs(count)) {
    const position = random.nextBelow(fields.count());
    fields.seek(position);
    fields.next();
    if (fields.isLive && !taken.has(position)) {
      positions.push(position);
      if (count > 0) taken.add(position);
    }
    if (isPauseDue()) yield;
  }
  return positions;
}
