/**
 * A sorted set. The inline form is ordered by (score, member). The tree form has two trees: one maps members to scores, and one
 * is ordered by (score, member).
 *
 * Every range, whether by score, name or index, is first resolved to positions. So all ranges share the code for counting,
 * reading and removing. A read sets `element` and `score`, which are valid until the next call.
 */

import { assert, present } from "../../base/assert.ts";
import { compareRanges } from "../../base/bytes/bytes.ts";
import { isPauseDueAfterCopy, type Steps } from "../../base/steps.ts";
import { RECORD_ZSET } from "../../engine/format/record-format.ts";
import { DESCRIPTOR_BYTES } from "../../engine/trees/tree-pages.ts";
import { hasReplayRule } from "../../meta/replay-rules.ts";
import { ByteRange, Collection } from "../collections/collection.ts";
import { type HashOrder, orderByHash } from "../collections/hash-order.ts";
import { HashedKeys } from "../collections/hashed-keys.ts";
import { HashedTree, type ValuedElements } from "../collections/hashed-tree.ts";
import { forEachAhead } from "../lookahead.ts";
import { InlineZset } from "./inline.ts";
import { readScore, SCORE_BYTES, writeScore } from "./score.ts";
import { ScoreTree } from "./score-tree.ts";
import type { ScoredMembers } from "./scored-members.ts";

/**
 * These decide whether a range removal deletes members one by one, or copies the remaining members to a new member tree.
 * Deleting one member costs about as much as copying REMOVAL_BYTES. Fewer than REBUILD_MIN_COUNT are always deleted one by one.
 * Both values are part of the replay rule `fullPages`, so changing them needs a new rule.
 */
const REMOVAL_BYTES = 512;
const REBUILD_MIN_COUNT = 256;
/**
 * From SORTED_MIN_COUNT members on, they are deleted in the order of the member tree.
 * They are sorted in batches, which end when their keys reach BATCH_BYTES. Both values are part of the replay rule `sortedRemovals`.
 */
const SORTED_MIN_COUNT = 256;
const BATCH_BYTES = 1024 * 1024;

/** A temporary buffer for an encoded score, which the tree copies at once. */
const scoreBytes = Buffer.alloc(SCORE_BYTES);

interface ScoredName {
  readonly score: number;
  readonly name: Buffer;
}

export class Zset extends Collection {
  readonly element: ByteRange = new ByteRange();
  /** The score that `find` or `next` found. */
  score = 0;
  readonly #inline: InlineZset;
  /** The tree handles, created on first use. A handle takes kilobytes, and a union may open thousands of small sorted sets. */
  #madeMembers: HashedTree | undefined;
  #madeScores: ScoreTree | undefined;

  constructor() {
    const inline = new InlineZset();
    super(RECORD_ZSET, inline);
    this.#inline = inline;
  }

  get #members(): HashedTree {
    this.#madeMembers ??= new HashedTree();
    return this.#madeMembers;
  }

  get #scores(): ScoreTree {
    this.#madeScores ??= new ScoreTree();
    return this.#madeScores;
  }

  count(): number {
    return this.isTree ? this.#members.count() : this.#inline.count;
  }

  override allowBuffers(): void {
    super.allowBuffers();
    if (this.isTree) this.#members.allowBuffers();
  }

  /** Reads a member's score into `score`. Returns false if the member is missing. */
  find(member: Buffer, start: number, end: number): boolean {
    if (this.isTree) {
      if (!this.#members.find(member, start, end)) return false;
      this.score = readScore(this.#members.value.buf, this.#members.value.start);
      return true;
    }
    if (!this.#inline.find(member, start, end)) return false;
    this.score = this.#inline.score();
    return true;
  }

  /** Adds a member for which `find` has just returned false. */
  add(member: Buffer, start: number, end: number, score: number): void {
    this.isChanged = true;
    if (!this.isTree) {
      if (this.#inline.insert(score, member, start, end)) return;
      this.#becomeTree();
    }
    writeScore(scoreBytes, 0, score);
    this.#members.put(member, start, end, scoreBytes, 0, SCORE_BYTES);
    this.#scores.put(score, member, start, end);
  }

  /**
   * Fills a sorted set opened with `openEmpty` with `members`, which must be distinct.
   * @param knownOrder the members' order by hash, if the caller already has it.
   */
  *fill(members: ScoredMembers, knownOrder?: HashOrder): Steps {
    members.checkRoomForTrees();
    this.isChanged = true;
    const order = yield* members.orderByScore();
    let index = 0;
    for (; index < order.length; index++) {
      members.stand(order[index] as number);
      const { buf, start, end } = members.element;
      if (!this.#inline.append(members.score, buf, start, end)) break;
    }
    if (index === order.length) return;
    this.isTree = true;
    const byHash = present(knownOrder ?? (yield* orderByHash(this.tx.hashKey, members)), "members that are different");
    yield* this.#members.createFilled(this.tx, withStoredScores(members), byHash);
    yield* this.#scores.createFilled(this.tx, members, order);
  }

  /** Changes the score of a member for which `find` has just returned true. */
  update(member: Buffer, start: number, end: number, score: number): void {
    this.isChanged = true;
    if (!this.isTree) {
      this.#inline.update(score, member, start, end);
      return;
    }
    writeScore(scoreBytes, 0, score);
    this.#members.replaceFound(scoreBytes, 0, SCORE_BYTES);
    this.#scores.remove(this.score, member, start, end);
    this.#scores.put(score, member, start, end);
  }

  /** Removes a member. Returns false if it is missing. */
  remove(member: Buffer, start: number, end: number): boolean {
    if (!this.find(member, start, end)) return false;
    this.isChanged = true;
    if (!this.isTree) {
      this.#inline.remove();
      return true;
    }
    this.#scores.remove(this.score, member, start, end);
    this.#members.remove(member, start, end);
    return true;
  }

  /** After a cache miss (MISS), also requests the next uncached page on the way to this member, so that the pages load together. */
  readonly missAlso = (member: Buffer, start: number, end: number): void => {
    if (this.isTree) this.#members.missAlso(member, start, end);
  };

  /**
   * After a cache miss (MISS), also requests the pages needed to remove this member or to give it `newScore`.
   * Unlike `missAlso`, it covers the score tree as well as the member tree.
   */
  missAlsoToChange(member: Buffer, start: number, end: number, newScore?: number): void {
    if (!this.isTree) return;
    const isScoreKnown = !this.#members.missAlso(member, start, end) && this.find(member, start, end);
    if (isScoreKnown) this.#scores.missAlso(this.score, member, start, end);
    if (newScore !== undefined) this.#scores.missAlso(newScore, member, start, end);
  }

  /** Removes the members at the positions [from, to). `level` is the feature level of the write. */
  *removeRange(from: number, to: number, level: number): Steps {
    if (from >= to) return;
    if (from === 0 && to === this.count()) {
      this.delete();
      return;
    }
    this.isChanged = true;
    if (!this.isTree) {
      this.#inline.removeRange(from, to);
      return;
    }
    const count = to - from;
    if (hasReplayRule(level, "fullPages") && this.#isCheaperToRebuild(count)) yield* this.#keepMembersOutside(from, to);
    else if (hasReplayRule(level, "sortedRemovals") && count >= SORTED_MIN_COUNT) yield* this.#removeSorted(from, to);
    else yield* this.#removeMembers(from, to);
    const { loads } = this.tx;
    if (loads.isPrefetching) yield* loads.prefetchAll([this.#scores], (scores) => scores.readInnerPages(from, to));
    this.#scores.removeRange(from, to);
  }

  #isCheaperToRebuild(removedCount: number): boolean {
    return removedCount >= REBUILD_MIN_COUNT && removedCount * REMOVAL_BYTES >= this.#members.sizeBytes();
  }

  #removeMembers(from: number, to: number): Steps<unknown> {
    const memberAt = this.#scores.makeFinder();
    const lookUp = (index: number) => {
      const { buf, start, end } = memberAt(index);
      this.#members.missAlso(buf, start, end);
    };
    this.#scores.seek(from);
    return forEachAhead({ tx: this.tx, from, to, lookUp }, () => {
      if (!this.#scores.next()) return false;
      const { buf, start, end } = this.#scores.element;
      this.#members.remove(buf, start, end);
      return end - start;
    });
  }

  *#removeSorted(from: number, to: number): Steps {
    const scores = this.#scores;
    scores.seek(from);
    for (let index = from; index < to;) {
      const keys = new HashedKeys(this.tx.hashKey);
      for (; index < to && keys.sizeBytes < BATCH_BYTES; index++) {
        assert(scores.next(), "a range that is removed lies within the sorted set");
        keys.add(scores.element);
        if (isPauseDueAfterCopy(scores.element.end - scores.element.start)) yield;
      }
      yield* this.#members.removeAll(keys);
    }
  }

  #keepMembersOutside(from: number, to: number): Steps {
    const first = this.#copyAt(from);
    const last = this.#copyAt(to - 1);
    return this.#members.rebuildWith((buf, start, end) => {
      const score = readScore(buf, end);
      if (score < first.score || score > last.score) return true;
      if (score === first.score && compareRanges(buf, start, end, first.name, 0, first.name.length) < 0) return true;
      return score === last.score && compareRanges(buf, start, end, last.name, 0, last.name.length) > 0;
    });
  }

  #copyAt(index: number): ScoredName {
    this.#standAt(index);
    const { buf, start, end } = this.element;
    return { score: this.score, name: Buffer.from(buf.subarray(start, end)) };
  }

  /** Returns the position of the member that `find` has just found. */
  rankOf(member: Buffer, start: number, end: number): number {
    if (!this.isTree) return this.#inline.index;
    return this.#scores.rankOf(this.score, { buf: member, start, end, isAfterEqual: false });
  }

  /** Returns the number of members with a lower score. With `isAfterEqual`, equal scores count too. */
  rankOfScore(score: number, isAfterEqual: boolean): number {
    return this.isTree ? this.#scores.rankOfScore(score, isAfterEqual) : this.#inline.rankOfScore(score, isAfterEqual);
  }

  /**
   * Returns the number of members that sort lexicographically before `name[start, end)`.
   * With `isAfterEqual`, a member equal to it is counted too.
   *
   * Redis defines lexicographic ranges only for sets in which all scores are equal. In practice they also work with different
   * scores, if the score order is also the lexicographic order. This method supports that case too.
   */
  rankOfName(name: Buffer, start: number, end: number, isAfterEqual: boolean): number {
    const count = this.count();
    if (count === 0) return 0;
    this.#standAt(count - 1);
    const last = this.score;
    this.#standAt(0);
    const { score } = this;
    if (score !== last) return this.#searchName(name, start, end, isAfterEqual);
    return this.isTree
      ? this.#scores.rankOf(score, { buf: name, start, end, isAfterEqual })
      : this.#inline.rankOf(score, name, { start, end, isAfterEqual });
  }

  /** Finds a name's rank by binary search. `rankOfName` uses this when the members do not all have the same score. */
  #searchName(name: Buffer, start: number, end: number, isAfterEqual: boolean): number {
    let low = 0;
    let high = this.count();
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      this.#standAt(middle);
      const { element } = this;
      const order = element.buf.compare(name, start, end, element.start, element.end);
      if (order < 0 || (order === 0 && isAfterEqual)) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #standAt(index: number): void {
    this.seek(index);
    this.next();
  }

  /** Positions the cursor so that `next` moves to the member at `index`. */
  seek(index: number): void {
    if (this.isTree) this.#scores.seek(index);
    else this.#inline.seek(index);
  }

  /** Positions the cursor so that `previous` moves to the member at `index - 1`. */
  seekBack(index: number): void {
    if (this.isTree) this.#scores.seekBack(index);
    else this.#inline.seekBack(index);
  }

  /** Moves to the next member in (score, member) order. Returns false at the end. */
  next(): boolean {
    if (this.isTree) return this.#takeScoreTree(this.#scores.next());
    return this.#takeInline(this.#inline.next());
  }

  /** Moves to the previous member. Returns false at the beginning. */
  previous(): boolean {
    if (this.isTree) return this.#takeScoreTree(this.#scores.previous());
    return this.#takeInline(this.#inline.previous());
  }

  /** Positions a scan before the first member whose hash is at least `hash`. An inline set always starts at its beginning. */
  seekHash(hash: number): void {
    if (this.isTree) this.#members.seekHash(hash);
    else this.#inline.rewind();
  }

  /** Positions a scan before the member at `index` in hash order. Valid only in tree form. */
  seekInHashOrder(index: number): void {
    this.#members.seek(index);
  }

  /** Moves to the next member after `seekHash`: in hash order for a tree, and in score order if inline. Returns false at the end. */
  nextByHash(): boolean {
    if (!this.isTree) return this.next();
    const members = this.#members;
    if (!members.next()) return false;
    this.element.set(members.element.buf, members.element.start, members.element.end);
    this.score = readScore(members.value.buf, members.value.start);
    return true;
  }

  /** Returns the hash of the member that `nextByHash` moved to. Valid only in tree form. */
  hash(): number {
    return this.#members.hash();
  }

  protected attachTrees(buf: Buffer, start: number): void {
    this.#members.open(this.tx, buf, start);
    this.#scores.open(this.tx, buf, start + DESCRIPTOR_BYTES);
  }

  protected describeTrees(buf: Buffer, start: number): void {
    this.#members.describe(buf, start);
    this.#scores.describe(buf, start + DESCRIPTOR_BYTES);
  }

  protected copyToInline(): void {
    const { element } = this;
    for (this.seek(0); this.next();) this.#inline.append(this.score, element.buf, element.start, element.end);
  }

  #takeScoreTree(isThere: boolean): boolean {
    if (!isThere) return false;
    const { buf, start, end } = this.#scores.element;
    this.element.set(buf, start, end);
    this.score = this.#scores.score();
    return true;
  }

  #takeInline(isThere: boolean): boolean {
    if (!isThere) return false;
    const inline = this.#inline;
    this.element.set(inline.buf, inline.nameStart, inline.nameEnd);
    this.score = inline.score();
    return true;
  }

  #becomeTree(): void {
    const inline = this.#inline;
    this.#members.create(this.tx, this.mayBuffer);
    this.#scores.create(this.tx);
    this.isTree = true;
    inline.rewind();
    while (inline.next()) {
      const { buf, nameStart, nameEnd } = inline;
      this.#members.put(buf, nameStart, nameEnd, buf, inline.entryStart, inline.entryStart + SCORE_BYTES);
      this.#scores.put(inline.score(), buf, nameStart, nameEnd);
    }
  }
}

/** Adapts `members` for building the by-member tree, in which each member's value is its encoded score. */
function withStoredScores(members: ScoredMembers): ValuedElements {
  const value = new ByteRange();
  value.set(Buffer.alloc(SCORE_BYTES), 0, SCORE_BYTES);
  const stand = (index: number): void => {
    members.stand(index);
    writeScore(value.buf, 0, members.score);
  };
  return { count: members.count, element: members.element, value, stand };
}
