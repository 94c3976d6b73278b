/**
 * Iterates over a set or sorted set in (hash, member) order, as the input of a union, intersection or difference. A plain set's
 * members have the score 1. Trees are read incrementally. Only an inline sorted set is sorted in memory, and the inline limit
 * bounds its size.
 */

import type { Argv } from "../../base/argv.ts";
import { present } from "../../base/assert.ts";
import { compareRanges } from "../../base/bytes/bytes.ts";
import { type HashKey, hash32 } from "../../base/bytes/hash.ts";
import type { Transaction } from "../../engine/transaction.ts";
import { ByteRange } from "../collections/collection.ts";
import { RedisSet } from "../collections/set.ts";
import { Zset } from "./zset.ts";

/** One tree lookup costs about as much as iterating over this many members. */
const STEPS_A_SEARCH = 4;
const WALK_MIN_FINDS = 64;
const MAX_STEPS_A_FIND = 256;

/** The numbers stored per member in `#ordered`: hash, start, end and score. */
const MEMBER_NUMBERS = 4;

interface OrderedMember {
  readonly hash: number;
  readonly start: number;
  readonly end: number;
  readonly score: number;
}

interface SourceKey {
  readonly tx: Transaction;
  readonly argv: Argv;
  readonly index: number;
}

export class MemberStream {
  /** The current member, with its hash and score. `next` sets them. */
  readonly element: ByteRange = new ByteRange();
  hash = 0;
  score = 1;
  readonly #hashKey: HashKey;
  readonly #set: RedisSet | undefined;
  readonly #zset: Zset | undefined;
  /**
   * The members of an inline sorted set in hash order, as a flat array of (hash, start, end, score).
   * An object for each member would take three times the memory.
   */
  #ordered: number[] | undefined;
  #index = 0;
  /** Whether `find` iterates forward to each member instead of looking it up. */
  #isWalkedAlong = false;
  #isOnMember = false;
  /** Whether the stream is before its first member, so that `rewind` need not read. */
  #isRewound = false;
  readonly #key: SourceKey;

  private constructor(key: SourceKey, set: RedisSet | undefined, zset: Zset | undefined) {
    this.#key = key;
    this.#hashKey = key.tx.hashKey;
    this.#set = set;
    this.#zset = zset;
  }

  /** Opens the set in argument `index`. Returns undefined if the key has another type. */
  static ofSet(tx: Transaction, argv: Argv, index: number): MemberStream | undefined {
    const set = new RedisSet();
    return set.open(tx, argv, index) ? new MemberStream({ tx, argv, index }, set, undefined) : undefined;
  }

  /** Opens the sorted set or set in argument `index`. Returns undefined if the key has another type. */
  static ofScored(tx: Transaction, argv: Argv, index: number): MemberStream | undefined {
    const zset = new Zset();
    if (zset.open(tx, argv, index)) return new MemberStream({ tx, argv, index }, undefined, zset);
    return MemberStream.ofSet(tx, argv, index);
  }

  /** Opens a second stream over the same key. */
  reopen(): MemberStream {
    const { tx, argv, index } = this.#key;
    return present(MemberStream.ofScored(tx, argv, index), "a source that was opened before");
  }

  get tx(): Transaction {
    return this.#key.tx;
  }

  get isTree(): boolean {
    return (this.#set ?? this.#zset)?.isTree === true;
  }

  /** Whether `find` looks each member up in a tree. */
  get isSearched(): boolean {
    return this.isTree && !this.#isWalkedAlong;
  }

  /** In a probe, requests the next uncached page that `find` needs for this member. */
  missAlso({ buf, start, end }: ByteRange): void {
    (this.#set ?? this.#zset)?.missAlso(buf, start, end);
  }

  count(): number {
    return this.#set?.count() ?? this.#zset?.count() ?? 0;
  }

  /** The approximate memory used by the source's record and its sorted members. */
  get heldBytes(): number {
    return ((this.#set ?? this.#zset)?.record.payloadSize ?? 0) + 8 * (this.#ordered?.length ?? 0);
  }

  /**
   * Chooses the cheaper way to serve about `count` calls of `find`: separate lookups, or one pass over all members.
   * The caller must not use `next` afterwards.
   */
  expectFinds(count: number): void {
    this.#isWalkedAlong = count >= WALK_MIN_FINDS && this.count() <= STEPS_A_SEARCH * count;
    if (!this.#isWalkedAlong) return;
    this.rewind();
    this.#isOnMember = this.next();
  }

  /** Whether this source contains the current member of `other`. If so, it sets `score`. Calls must come in (hash, member) order. */
  find(other: MemberStream): boolean {
    if (!this.#isWalkedAlong) return this.#search(other.element);
    const { element } = this;
    const { buf, start, end } = other.element;
    for (let stepCount = 0; this.#isOnMember; this.#isOnMember = this.next()) {
      if (this.hash > other.hash) return false;
      const order =
        this.hash < other.hash ? -1 : compareRanges(element.buf, element.start, element.end, buf, start, end);
      if (order >= 0) return order === 0;
      // Iterating to the next requested member takes too many steps, so look members up directly from now on.
      // The requests are this far apart when another source has already ruled out most candidates.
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

  /** Restarts the iteration, so that `next` moves to the first member. */
  rewind(): void {
    if (!this.#isRewound) this.seek(0);
  }

  /** Makes `next` move to the member at `index`. The first call orders the members of an inline sorted set. */
  seek(index: number): void {
    this.#index = index;
    this.#set?.seek(index);
    if (this.#zset?.isTree) this.#zset.seekInHashOrder(index);
    else if (this.#zset) this.#ordered ??= orderByHash(this.#zset, this.#hashKey);
    this.#isRewound = index === 0;
  }

  /** Moves to the next member. Returns false at the end. */
  next(): boolean {
    this.#isRewound = false;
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
