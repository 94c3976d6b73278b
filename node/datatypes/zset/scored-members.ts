/**
 * Members with scores in memory, to be put in another order: results of ZUNION and its kin come by (hash, member)
 * and are wanted by (score, member), what ZRANGESTORE copies comes by score and is wanted by hash too.
 * Packed: 16 bytes and the member for each, and no objects.
 */

import { compareRanges, copyRange } from "../../base/bytes/bytes.ts";
import { radixSortIndexes } from "../../base/radix-sort.ts";
import type { Steps } from "../../base/steps.ts";
import { ByteRange } from "../collections/collection.ts";
import { scoredWordAt } from "./score.ts";

const INITIAL_ROOM = { count: 64, sizeBytes: 1024 };
/** A member's end and score. */
const PACKED_MEMBER_BYTES = 16;
/** What both trees of a sorted set and both orders take for a member, beside its bytes. */
const TREE_MEMBER_BYTES = 48;

export class ScoredMembers {
  /** The member that `stand` stands on, and its score. */
  readonly element: ByteRange = new ByteRange();
  score = 0;
  count = 0;
  readonly #checkRoom: (sizeBytes: number) => void;
  #buf: Buffer;
  /** Member i lies in `#buf[#ends[i - 1], #ends[i])`. */
  #ends: Float64Array<ArrayBuffer>;
  #scores: Float64Array<ArrayBuffer>;

  /**
   * @param checkRoom learns how much more memory is about to be taken, and may throw.
   * @param room for at least one member. It grows when more are added.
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

  /** Stands on member `index` in the order of adding. */
  stand(index: number): void {
    this.element.set(this.#buf, this.#startOf(index), this.#endOf(index));
    this.score = this.#scores[index] as number;
  }

  /** To be called before a sorted set is built of these members. */
  checkRoomForTrees(): void {
    this.#checkRoom(2 * this.#startOf(this.count) + TREE_MEMBER_BYTES * this.count);
  }

  /** The indexes of all members by (score, member). */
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
