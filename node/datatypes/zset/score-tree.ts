/**
 * The tree that orders a large sorted set by (score, member).
 * Each key is the encoded score followed by the member, with no value.
 * During an iteration, `element` is the current member. It is valid until the next call.
 */

import { type BufferRange, copyRange } from "../../base/bytes/bytes.ts";
import { isPauseDueAfterCopy, type Steps } from "../../base/steps.ts";
import type { Transaction } from "../../engine/transaction.ts";
import { TreeCursor } from "../../engine/trees/cursor.ts";
import { KeyedTree } from "../../engine/trees/keyed-tree.ts";
import { TreeAppender } from "../../engine/trees/tree-appender.ts";
import { ByteRange } from "../collections/collection.ts";
import { TreeKey } from "../collections/tree-key.ts";
import { readScore, SCORE_BYTES, writeScore } from "./score.ts";
import type { ScoredMembers } from "./scored-members.ts";

const NO_VALUE = Buffer.alloc(0);

/** One end of a lexicographic range among members with equal scores. `buf[start, end)` is a member name. */
export interface MemberBound {
  readonly buf: Buffer;
  readonly start: number;
  readonly end: number;
  /** Whether the bound is just after the member with this name, rather than just before it. */
  readonly isAfterEqual: boolean;
}

export class ScoreTree {
  readonly element: ByteRange = new ByteRange();
  readonly #tree = new KeyedTree();
  readonly #cursor = new TreeCursor();
  readonly #key = new TreeKey();
  /** The state for `next` and `previous`. 0: at the end. 1: the cursor is already on the entry to return. 2: it must move first. */
  #step = 0;

  create(tx: Transaction): void {
    this.#tree.create(tx);
  }

  /** Creates a tree of these members. @param order the members' indexes, sorted by (score, member). */
  *createFilled(tx: Transaction, members: ScoredMembers, order: Uint32Array): Steps {
    this.create(tx);
    const appender = new TreeAppender(this.#tree);
    const { element } = members;
    for (let i = 0; i < order.length; i++) {
      members.stand(order[i] as number);
      const keyBytes = SCORE_BYTES + element.end - element.start;
      const at = appender.begin(keyBytes, 0);
      writeScore(appender.target, at, members.score);
      copyRange(element.buf, element.start, element.end, appender.target, at + SCORE_BYTES);
      appender.end();
      if (isPauseDueAfterCopy(keyBytes)) yield;
    }
    appender.finish();
  }

  /** Opens the tree whose descriptor lies at `buf[at]`. */
  open(tx: Transaction, buf: Buffer, at: number): void {
    this.#tree.open(tx, buf, at);
  }

  /** Writes the tree's descriptor, DESCRIPTOR_BYTES long, at `buf[at]`. */
  describe(buf: Buffer, at: number): void {
    this.#tree.writeDescriptor(buf, at);
  }

  discard(): void {
    this.#tree.discard();
  }

  put(score: number, member: Buffer, start: number, end: number): void {
    const key = this.#makeKey(score, member, start, end);
    this.#tree.put(key.buf, 0, key.end, NO_VALUE, 0, 0);
  }

  remove(score: number, member: Buffer, start: number, end: number): void {
    const key = this.#makeKey(score, member, start, end);
    this.#tree.delete(key.buf, 0, key.end);
  }

  /**
   * After a cache miss (MISS), also requests a page that this entry needs,
   * so that several pages load together. See `KeyedTree.missAlso`.
   */
  missAlso(score: number, member: Buffer, start: number, end: number): void {
    const key = this.#makeKey(score, member, start, end);
    this.#tree.missAlso(key.buf, 0, key.end);
  }

  /** Returns a function that finds the member at a position, without moving this tree's cursor. */
  makeFinder(): (index: number) => BufferRange {
    let cursor: TreeCursor | undefined;
    return (index) => {
      cursor ??= new TreeCursor();
      cursor.seekRank(this.#tree, index);
      return { buf: cursor.key.buf, start: cursor.key.start + SCORE_BYTES, end: cursor.key.end };
    };
  }

  /** Reads the inner pages that `removeRange` needs. */
  readInnerPages(from: number, to: number): void {
    this.#tree.readInnerPages(from, to);
  }

  /** Removes the entries at the positions [from, to). */
  removeRange(from: number, to: number): void {
    this.#tree.removeRange(from, to);
  }

  /** Returns the number of entries that sort before (`score`, `bound`). */
  rankOf(score: number, bound: MemberBound): number {
    const key = this.#makeKey(score, bound.buf, bound.start, bound.end);
    if (!bound.isAfterEqual) return this.#tree.countBelow(key.buf, 0, key.end);
    // To count an equal member too, search for the next possible name, which is the bound followed by a zero byte.
    key.reserve(key.end + 1);
    writeScore(key.buf, 0, score);
    key.buf[copyRange(bound.buf, bound.start, bound.end, key.buf, SCORE_BYTES)] = 0;
    return this.#tree.countBelow(key.buf, 0, key.end);
  }

  /** Returns the number of entries with a lower score. With `isAfterEqual`, equal scores count too. */
  rankOfScore(score: number, isAfterEqual: boolean): number {
    const key = this.#makeKey(score, NO_VALUE, 0, 0);
    // Increment the encoded score as a 64-bit integer, to get the next score.
    // No score is encoded as all ones, so this cannot overflow.
    if (isAfterEqual) {
      let at = SCORE_BYTES - 1;
      while (key.buf[at] === 0xff) key.buf[at--] = 0;
      key.buf[at] = (key.buf[at] as number) + 1;
    }
    return this.#tree.countBelow(key.buf, 0, key.end);
  }

  /** Positions the cursor so that `next` moves to the entry at `index`. */
  seek(index: number): void {
    this.#step = this.#cursor.seekRank(this.#tree, index) ? 1 : 0;
  }

  /** Positions the cursor so that `previous` moves to the entry at `index - 1`. */
  seekBack(index: number): void {
    this.seek(index - 1);
  }

  /** Moves to the next entry. Returns false at the end. */
  next(): boolean {
    return this.#stand(this.#step === 1 || (this.#step === 2 && this.#cursor.next()));
  }

  /** Moves to the previous entry. Returns false at the beginning. */
  previous(): boolean {
    return this.#stand(this.#step === 1 || (this.#step === 2 && this.#cursor.previous()));
  }

  /** Returns the score of the current entry. */
  score(): number {
    return readScore(this.#cursor.key.buf, this.#cursor.key.start);
  }

  #stand(isThere: boolean): boolean {
    this.#step = isThere ? 2 : 0;
    if (!isThere) return false;
    const { key } = this.#cursor;
    this.element.set(key.buf, key.start + SCORE_BYTES, key.end);
    return true;
  }

  #makeKey(score: number, member: Buffer, start: number, end: number): TreeKey {
    const key = this.#key;
    key.reserve(SCORE_BYTES + end - start);
    writeScore(key.buf, 0, score);
    copyRange(member, start, end, key.buf, SCORE_BYTES);
    return key;
  }
}
