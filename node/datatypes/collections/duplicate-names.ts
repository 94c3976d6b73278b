/**
 * Detects a duplicate among millions of names, with four bytes of memory per name. Only hashes are kept, and the few names whose
 * hashes are equal are compared in another pass. The answer does not depend on the hash key.
 */

import { type HashKey, hash32 } from "../../base/bytes/hash.ts";
import type { Steps } from "../../base/steps.ts";
import type { ByteRange } from "./collection.ts";

/** The maximum number of colliding hashes that one pass checks. This bounds the names kept in memory. */
const SUSPECTS_A_PASS = 65_536;
/** Up to this many names, the hashes are compared pairwise, which is cheaper than sorting them. */
const FEW_NAMES = 16;

/** Iterates again over all names that were added. */
type WalkAgain = (visit: (name: ByteRange) => void) => Steps;

export class DuplicateNames {
  readonly #key: HashKey;
  #hashes = new Uint32Array(FEW_NAMES);
  #count = 0;

  constructor(key: HashKey) {
    this.#key = key;
  }

  add({ buf, start, end }: ByteRange): void {
    if (this.#count === this.#hashes.length) {
      const grown = new Uint32Array(2 * this.#count);
      grown.set(this.#hashes);
      this.#hashes = grown;
    }
    this.#hashes[this.#count++] = hash32(this.#key, buf, start, end);
  }

  *hasAny(walkAgain: WalkAgain): Steps<boolean> {
    if (this.#count <= FEW_NAMES && !this.#hasEqualHashes()) return false;
    const hashes = this.#hashes.subarray(0, this.#count).sort();
    for (let at = 1; at < hashes.length;) {
      const suspects = new Set<number>();
      for (; at < hashes.length && suspects.size < SUSPECTS_A_PASS; at++) {
        if (hashes[at] === hashes[at - 1]) suspects.add(hashes[at] as number);
      }
      if (suspects.size > 0 && (yield* this.#hasAnyAmong(suspects, walkAgain))) return true;
    }
    return false;
  }

  #hasEqualHashes(): boolean {
    const hashes = this.#hashes;
    for (let at = 1; at < this.#count; at++) {
      for (let before = 0; before < at; before++) if (hashes[before] === hashes[at]) return true;
    }
    return false;
  }

  *#hasAnyAmong(suspects: ReadonlySet<number>, walkAgain: WalkAgain): Steps<boolean> {
    const seen = new Map<number, Buffer[]>();
    let isFound = false;
    yield* walkAgain(({ buf, start, end }) => {
      if (isFound) return;
      const hash = hash32(this.#key, buf, start, end);
      if (!suspects.has(hash)) return;
      const name = buf.subarray(start, end);
      const earlier = seen.get(hash) ?? [];
      isFound = earlier.some((other) => other.equals(name));
      seen.set(hash, [...earlier, name]);
    });
    return isFound;
  }
}
