/**
 * A sorted set: members with scores, inline by (score, member), or as two trees, member → score and (score, member).
 * Every range (by score, by name, by position) is first made a range of positions, so that counting, reading in both
 * directions and removing are the same code for all of them.
 * Reads stand on a member: `element` and `score`, valid until the next call.
 */

import { present } from "../../base/assert.ts";
import { compareRanges } from "../../base/bytes/bytes.ts";
import { isPauseDue, type Steps } from "../../base/steps.ts";
import { RECORD_ZSET } from "../../engine/format/record-format.ts";
import { DESCRIPTOR_BYTES } from "../../engine/trees/tree-pages.ts";
import { ByteRange, Collection, FULL_PAGES_LEVEL } from "../collections/collection.ts";
import { type HashOrder, orderByHash } from "../collections/hash-order.ts";
import { HashedTree, type ValuedElements } from "../collections/hashed-tree.ts";
import { InlineZset } from "./inline.ts";
import { readScore, SCORE_BYTES, writeScore } from "./score.ts";
import { ScoreTree } from "./score-tree.ts";
import type { ScoredMembers } from "./scored-members.ts";

/**
 * Removing one member by its name costs about as much as copying so many bytes of that tree to a new one. A large range goes
 * the cheaper way. Both numbers are constants of FULL_PAGES_LEVEL.
 */
const REMOVAL_BYTES = 512;
const RENEW_MIN_COUNT = 256;

/** A score is put together here, and copied at once. */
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
  /** Made on first use. A handle takes kilobytes, and a union may open thousands of small sorted sets. */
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

  /** Reads a member's score into `score`. False where it is not there. */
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

  /** Adds a member for which `find` has just answered false. */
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
   * Takes all of `members`, which are different, as the elements of a set that `openEmpty` has opened.
   * @param knownOrder their order by hash, where the caller has it already.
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

  /** Changes the score of a member for which `find` has just answered true. */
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

  /** Removes a member. False where it is not there. */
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

  /** After a MISS: has the next uncached page of this member read with it. */
  readonly missAlso = (member: Buffer, start: number, end: number): void => {
    if (this.isTree) this.#members.missAlso(member, start, end);
  };

  /** As `missAlso`, for a member that is about to be removed, or to get `newScore`. */
  missAlsoToChange(member: Buffer, start: number, end: number, newScore?: number): void {
    if (!this.isTree) return;
    const isScoreKnown = !this.#members.missAlso(member, start, end) && this.find(member, start, end);
    if (isScoreKnown) this.#scores.missAlso(this.score, member, start, end);
    if (newScore !== undefined) this.#scores.missAlso(newScore, member, start, end);
  }

  /** Removes the members of positions [from, to), in a write of this feature level. */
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
    const isRenewed = level >= FULL_PAGES_LEVEL && this.#isCheaperToRenew(to - from);
    yield* isRenewed ? this.#keepMembersOutside(from, to) : this.#removeMembers(from, to);
    this.#scores.removeRange(from, to);
  }

  #isCheaperToRenew(removedCount: number): boolean {
    return removedCount >= RENEW_MIN_COUNT && removedCount * REMOVAL_BYTES >= this.#members.sizeBytes();
  }

  *#removeMembers(from: number, to: number): Steps {
    this.#scores.seek(from);
    for (let i = from; i < to && this.#scores.next(); i++) {
      const { buf, start, end } = this.#scores.element;
      this.#members.remove(buf, start, end);
      if (isPauseDue(end - start)) yield;
    }
  }

  #keepMembersOutside(from: number, to: number): Steps {
    const first = this.#copyAt(from);
    const last = this.#copyAt(to - 1);
    return this.#members.renewWith((buf, start, end) => {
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

  /** The position of a member for which `find` has just answered true. */
  rankOf(member: Buffer, start: number, end: number): number {
    if (!this.isTree) return this.#inline.index;
    return this.#scores.rankOf(this.score, { buf: member, start, end, isAfterEqual: false });
  }

  /** Number of members with a lower score, or also an equal one where `isAfterEqual`. */
  rankOfScore(score: number, isAfterEqual: boolean): number {
    return this.isTree ? this.#scores.rankOfScore(score, isAfterEqual) : this.#inline.rankOfScore(score, isAfterEqual);
  }

  /**
   * Number of members with a lower name, or also an equal one where `isAfterEqual`, where all have the same score.
   * Redis leaves open what ranges by name mean otherwise, and finds them as long as the names are in order by position.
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

  /** The same by halving, whatever the scores. */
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

  /** Stands before the member of a position, for `next`. */
  seek(index: number): void {
    if (this.isTree) this.#scores.seek(index);
    else this.#inline.seek(index);
  }

  /** Stands behind the last member before a position, for `previous`. */
  seekBack(index: number): void {
    if (this.isTree) this.#scores.seekBack(index);
    else this.#inline.seekBack(index);
  }

  /** Stands on the next member by (score, member); false at the end. */
  next(): boolean {
    if (this.isTree) return this.#takeScoreTree(this.#scores.next());
    return this.#takeInline(this.#inline.next());
  }

  /** Stands on the member before; false at the beginning. */
  previous(): boolean {
    if (this.isTree) return this.#takeScoreTree(this.#scores.previous());
    return this.#takeInline(this.#inline.previous());
  }

  /** For scans: stands before the first member with at least this hash; before all of an inline one. */
  seekHash(hash: number): void {
    if (this.isTree) this.#members.seekHash(hash);
    else this.#inline.rewind();
  }

  /** After `seekHash`: stands on the next member by (hash, member), inline by (score, member); false at the end. */
  nextByHash(): boolean {
    if (!this.isTree) return this.next();
    const members = this.#members;
    if (!members.next()) return false;
    this.element.set(members.element.buf, members.element.start, members.element.end);
    this.score = readScore(members.value.buf, members.value.start);
    return true;
  }

  /** In a tree: the hash of the member that `nextByHash` is at. */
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
    for (this.seek(0); this.next(); ) this.#inline.append(this.score, element.buf, element.start, element.end);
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

/** The members with their scores as the tree by member has them. */
function withStoredScores(members: ScoredMembers): ValuedElements {
  const value = new ByteRange();
  value.set(Buffer.alloc(SCORE_BYTES), 0, SCORE_BYTES);
  const stand = (index: number): void => {
    members.stand(index);
    writeScore(value.buf, 0, members.score);
  };
  return { count: members.count, element: members.element, value, stand };
}
