/**
 * The members of a set or a sorted set in the order of (hash, member), with their scores (1 in a set): what unions,
 * intersections and differences are made of. Trees are read as they go; only an inline sorted set is put in order
 * in memory, and that is at most the inline limit.
 */

import type { Argv } from "../../base/argv.ts";
import { compareRanges } from "../../base/bytes/bytes.ts";
import { type HashKey, hash32 } from "../../base/bytes/hash.ts";
import type { Transaction } from "../../engine/transaction.ts";
import { ByteRange } from "../collections/collection.ts";
import { RedisSet } from "../collections/set.ts";
import { Zset } from "./zset.ts";

/** A search in a tree costs about as much as so many steps of a walk. */
const STEPS_A_SEARCH = 4;
const WALK_MIN_FINDS = 64;
const MAX_STEPS_A_FIND = 256;

/** Hash, start, end and score. */
const MEMBER_NUMBERS = 4;

interface OrderedMember {
  readonly hash: number;
  readonly start: number;
  readonly end: number;
  readonly score: number;
}

export class MemberStream {
  /** The member that `next` stands on, its hash and score. */
  readonly element: ByteRange = new ByteRange();
  hash = 0;
  score = 1;
  readonly #hashKey: HashKey;
  readonly #set: RedisSet | undefined;
  readonly #zset: Zset | undefined;
  /** The members of an inline sorted set, as MEMBER_NUMBERS each. Objects would take three times the memory. */
  #ordered: number[] | undefined;
  #index = 0;
  /** Whether `find` walks on to each member, and does not search for it. */
  #isWalkedAlong = false;
  #isOnMember = false;

  private constructor(hashKey: HashKey, set: RedisSet | undefined, zset: Zset | undefined) {
    this.#hashKey = hashKey;
    this.#set = set;
    this.#zset = zset;
  }

  /** Opens the set that is argument `index`; undefined where the key holds another type. */
  static ofSet(tx: Transaction, argv: Argv, index: number): MemberStream | undefined {
    const set = new RedisSet();
    return set.open(tx, argv, index) ? new MemberStream(tx.hashKey, set, undefined) : undefined;
  }

  /** Opens the sorted set or set that is argument `index`; undefined where the key holds another type. */
  static ofScored(tx: Transaction, argv: Argv, index: number): MemberStream | undefined {
    const zset = new Zset();
    if (zset.open(tx, argv, index)) return new MemberStream(tx.hashKey, undefined, zset);
    return MemberStream.ofSet(tx, argv, index);
  }

  count(): number {
    return this.#set?.count() ?? this.#zset?.count() ?? 0;
  }

  /** About the memory that the stream's record and its order take. */
  get heldBytes(): number {
    return ((this.#set ?? this.#zset)?.record.payloadSize ?? 0) + 8 * (this.#ordered?.length ?? 0);
  }

  /** Sorts an inline sorted set by hash, which the first `rewind` would do otherwise. */
  putInOrder(): void {
    if (this.#zset?.isTree === false) this.#ordered ??= orderByHash(this.#zset, this.#hashKey);
  }

  /** Prepares for about so many calls of `find`. It is not to be mixed with `next`. */
  expectFinds(count: number): void {
    this.#isWalkedAlong = count >= WALK_MIN_FINDS && this.count() <= STEPS_A_SEARCH * count;
    if (!this.#isWalkedAlong) return;
    this.rewind();
    this.#isOnMember = this.next();
  }

  /** Whether it has the member that `other` stands on, and if so reads its score. The members that are asked for ascend. */
  find(other: MemberStream): boolean {
    if (!this.#isWalkedAlong) return this.#search(other.element);
    const { element } = this;
    const { buf, start, end } = other.element;
    for (let stepCount = 0; this.#isOnMember; this.#isOnMember = this.next()) {
      if (this.hash > other.hash) return false;
      const order =
        this.hash < other.hash ? -1 : compareRanges(element.buf, element.start, element.end, buf, start, end);
      if (order >= 0) return order === 0;
      // It is asked for few members after all, as when another source has ruled most of them out.
      if (++stepCount > MAX_STEPS_A_FIND) {
        this.#isWalkedAlong = false;
        return this.#search(other.element);
      }
    }
    return false;
  }

  #search(member: ByteRange): boolean {
    if (this.#set) return this.#set.has(member.buf, member.start, member.end);
    if (!this.#zset?.find(member.buf, member.start, member.end)) return false;
    this.score = this.#zset.score;
    return true;
  }

  /** Stands before the first member. */
  rewind(): void {
    this.#index = 0;
    this.#set?.seek(0);
    if (this.#zset?.isTree) this.#zset.seekHash(0);
    else this.putInOrder();
  }

  /** Stands on the next member; false at the end. */
  next(): boolean {
    if (this.#set) return this.#nextOfSet(this.#set);
    if (this.#zset?.isTree) return this.#nextOfTree(this.#zset);
    const [ordered, at] = [this.#ordered, MEMBER_NUMBERS * this.#index++];
    if (this.#zset === undefined || ordered === undefined || at >= ordered.length) return false;
    this.hash = ordered[at] as number;
    this.element.set(this.#zset.record.buf, ordered[at + 1] as number, ordered[at + 2] as number);
    this.score = ordered[at + 3] as number;
    return true;
  }

  #nextOfSet(set: RedisSet): boolean {
    if (!set.next()) return false;
    const { buf, start, end } = set.element;
    this.element.set(buf, start, end);
    this.hash = set.isTree ? set.hash() : hash32(this.#hashKey, buf, start, end);
    return true;
  }

  #nextOfTree(zset: Zset): boolean {
    if (!zset.nextByHash()) return false;
    this.element.set(zset.element.buf, zset.element.start, zset.element.end);
    this.hash = zset.hash();
    this.score = zset.score;
    return true;
  }
}

function orderByHash(zset: Zset, hashKey: HashKey): number[] {
  const { buf } = zset.record;
  const members: OrderedMember[] = [];
  zset.seek(0);
  while (zset.next()) {
    const { start, end } = zset.element;
    members.push({ hash: hash32(hashKey, buf, start, end), start, end, score: zset.score });
  }
  members.sort((a, b) => a.hash - b.hash || compareRanges(buf, a.start, a.end, buf, b.start, b.end));
  const numbers: number[] = [];
  for (const { hash, start, end, score } of members) numbers.push(hash, start, end, score);
  return numbers;
}
