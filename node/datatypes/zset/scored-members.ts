/**
 * Collects members with their scores in memory, so that they can be sorted:
 * - ZUNION and similar commands produce members in hash order, but need them in score order.
 * - ZRANGESTORE reads members in score order, but also needs them in hash order to store them.
 *
 * The members are packed into arrays, with 16 bytes of overhead each and no JavaScript objects.
 */

import { compareRanges, copyRange } from "../../base/bytes/bytes.ts";
import { radixSortIndexes } from "../../base/radix-sort.ts";
import type { Steps } from "../../base/steps.ts";
import { ByteRange } from "../collections/collection.ts";
import { scoredWordAt } from "./score.ts";

const INITIAL_ROOM = { count: 64, sizeBytes: 1024 };
/** The overhead per member: its end offset and its score. */
const PACKED_MEMBER_BYTES = 16;
/** The overhead per member for building a sorted set: its entries in both trees and in both sort orders. */
const TREE_MEMBER_BYTES = 48;

export class ScoredMembers {
  /** The member that `stand` selected, and its score. */
  readonly element: ByteRange = new ByteRange();
  score = 0;
  count = 0;
  readonly #checkRoom: (sizeBytes: number) => void;
  #buf: Buffer;
  /** Member i lies in `#buf[#ends[i - 1], #ends[i])`. */
  #ends: Float64Array<ArrayBuffer>;
  #scores: Float64Array<ArrayBuffer>;

  /**
   * @param checkRoom called before more memory is allocated, with its size. It may throw.
   * @param room the initial capacity, for at least one member. It grows as needed.
   */
  constructor(
    checkRoom: (sizeBytes: number) => void,
    room: { readonly count: number; readonly sizeBytes: number } = INITIAL_ROOM,
  ) {
    checkRoom(room.sizeBytes + PACKED_MEMBER_BYTES * room.count);
    this.#checkRoom = checkRoom;
    this.#buf = Buffer.allocUnsafeSlow(room.sizeBytes);
    this.#ends = new Float64Array(room.count);
    this.#scores = new Float64Array(room.count);
  }

  add(member: Buffer, start: number, end: number, score: number): void {
    const index = this.count;
    const at = this.#startOf(index);
    this.#reserve(at + end - start);
    this.#ends[index] = copyRange(member, start, end, this.#buf, at);
    this.#scores[index] = score;
    this.count++;
  }

  /** Sets `element` and `score` to the member at `index`, counted in insertion order. */
  stand(index: number): void {
    this.element.set(this.#buf, this.#startOf(index), this.#endOf(index));
    this.score = this.#scores[index] as number;
  }

  /** Checks that there is enough memory to build a sorted set from these members. */
  checkRoomForTrees(): void {
    this.#checkRoom(2 * this.#startOf(this.count) + TREE_MEMBER_BYTES * this.count);
  }

  /** Returns the indexes of all members, sorted by (score, member). */
  orderByScore(): Steps<Uint32Array> {
    const scores = this.#scores;
    const name = new ByteRange();
    return radixSortIndexes(this.count, {
      compare: (a, b) => {
        const one = scores[a] as number;
        const other = scores[b] as number;
        if (one !== other) return one < other ? -1 : 1;
        return this.#compareMembers(a, b);
      },
      wordAt: (index, depth) => {
        if (depth >= 2) name.set(this.#buf, this.#startOf(index), this.#endOf(index));
        return scoredWordAt(scores[index] as number, name, depth);
      },
    });
  }

  #startOf(index: number): number {
    return index === 0 ? 0 : (this.#ends[index - 1] as number);
  }

  #endOf(index: number): number {
    return this.#ends[index] as number;
  }

  #compareMembers(a: number, b: number): number {
    return compareRanges(this.#buf, this.#startOf(a), this.#endOf(a), this.#buf, this.#startOf(b), this.#endOf(b));
  }

  #reserve(sizeBytes: number): void {
    if (sizeBytes > this.#buf.length) {
      const grownBytes = Math.max(sizeBytes, 2 * this.#buf.length);
      this.#checkRoom(grownBytes);
      const grown = Buffer.allocUnsafeSlow(grownBytes);
      this.#buf.copy(grown, 0, 0, this.#startOf(this.count));
      this.#buf = grown;
    }
    if (this.count === this.#ends.length) {
      this.#checkRoom(2 * PACKED_MEMBER_BYTES * this.count);
      this.#ends = grow(this.#ends);
      this.#scores = grow(this.#scores);
    }
  }
}

function grow(numbers: Float64Array<ArrayBuffer>): Float64Array<ArrayBuffer> {
  const grown = new Float64Array(2 * numbers.length);
  grown.set(numbers);
  return grown;
}
