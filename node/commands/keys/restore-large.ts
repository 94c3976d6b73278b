/**
 * The fast path of RESTORE for a large set, hash or sorted set. It sorts the elements and builds full pages, instead of inserting
 * them into the tree one by one. The sort also finds duplicates.
 *
 * This gives different pages, and a different slot size, than single inserts do.
 * All replicas must store the same pages, so only log entries with the replay rule `fullPages` use this path.
 */

import { assert, present } from "../../base/assert.ts";
import type { Steps } from "../../base/steps.ts";
import type { ByteRange, Collection } from "../../datatypes/collections/collection.ts";
import { orderByHash } from "../../datatypes/collections/hash-order.ts";
import type { ValuedElements } from "../../datatypes/collections/hashed-tree.ts";
import { KeyedCollection } from "../../datatypes/collections/keyed-collection.ts";
import { type CollectionEncoding, RdbElement } from "../../datatypes/dump/rdb-elements.ts";
import { RdbReader, refuseUnless } from "../../datatypes/dump/rdb-reader.ts";
import { ScoredMembers } from "../../datatypes/zset/scored-members.ts";
import { Zset } from "../../datatypes/zset/zset.ts";
import { RECORD_ZSET } from "../../engine/format/record-format.ts";
import type { Transaction } from "../../engine/transaction.ts";
import { hasReplayRule } from "../../meta/replay-rules.ts";

/**
 * RESTORE uses `sortLarge` for a collection with at least this many elements. Such a collection is always stored as a tree.
 * This value is part of the replay rule `fullPages`, so changing it needs a new rule.
 */
const MIN_COUNT = 1024;
/** The memory overhead per element of a set or hash: first for the sort, and later for the sorted order and the pages. */
const ELEMENT_BYTES = 24;

export interface RestoreTarget {
  readonly tx: Transaction;
  /** Called before `sizeBytes` more memory is allocated. It may throw to refuse the command. */
  readonly checkRoom: (sizeBytes: number) => void;
}

/** A collection in a payload. */
export interface PayloadCollection {
  readonly encoding: CollectionEncoding;
  /** A reader positioned at the start of the collection. */
  readonly reader: RdbReader;
}

/** A collection in a payload that is well-formed, but may still contain duplicates. */
export interface CheckedCollection extends PayloadCollection {
  readonly count: number;
  /** An upper bound for the total size of the elements' names. */
  readonly sizeBytes: number;
}

/** Adds the sorted elements to `collection`, which must have the matching type and be opened with `openEmpty`. */
export type FillCollection = (collection: Collection) => Steps;

/**
 * Whether RESTORE should sort the collection with `sortLarge` before storing it.
 * False for lists, which need no sort, and for packed encodings such as listpack, which hold only small values.
 * @throws RefusedPayload
 */
export function isRestoredAsLarge({ encoding, reader }: PayloadCollection, level: number): boolean {
  return hasReplayRule(level, "fullPages") && encoding.readOne !== undefined && reader.fork().length() >= MIN_COUNT;
}

/** Sorts the elements, and returns a function that stores them. @throws RefusedPayload if a name occurs twice. */
export function sortLarge(target: RestoreTarget, checked: CheckedCollection): Steps<FillCollection> {
  return checked.encoding.type === RECORD_ZSET ? sortMembers(target, checked) : sortElements(target, checked);
}

function* sortMembers({ tx, checkRoom }: RestoreTarget, checked: CheckedCollection): Steps<FillCollection> {
  const members = new ScoredMembers(checkRoom, checked);
  const element = new RdbElement();
  const { name } = element;
  yield* checked.encoding.walk(checked.reader, element, () =>
    members.add(name.buf, name.start, name.end, element.score),
  );
  // Check now that there is memory for the sorted set's trees, so that no time is spent on sorting if the command is refused.
  // This check also covers the sort, which needs less memory.
  members.checkRoomForTrees();
  const order = yield* orderByHash(tx.hashKey, members);
  refuseUnless(order !== undefined);
  return (collection) => {
    assert(collection instanceof Zset, "scored members go to a sorted set");
    return collection.fill(members, order);
  };
}

function* sortElements({ tx, checkRoom }: RestoreTarget, checked: CheckedCollection): Steps<FillCollection> {
  checkRoom(checked.sizeBytes + ELEMENT_BYTES * checked.count);
  const elements = new PayloadElements(checked);
  yield* elements.locate();
  const order = yield* orderByHash(tx.hashKey, elements);
  refuseUnless(order !== undefined);
  return (collection) => {
    assert(collection instanceof KeyedCollection, "elements without scores go to a set or a hash");
    return collection.fillTree(elements, order);
  };
}

/** Random access to the elements in a payload. Each access parses the element again, so the sort copies no values. */
class PayloadElements implements ValuedElements {
  readonly count: number;
  readonly element: ByteRange;
  readonly value: ByteRange;
  readonly #read = new RdbElement();
  readonly #encoding: CollectionEncoding;
  readonly #reader: RdbReader;
  readonly #readOne: (reader: RdbReader, element: RdbElement) => void;
  readonly #offsets: Uint32Array;

  constructor({ encoding, reader, count }: CheckedCollection) {
    this.count = count;
    this.element = this.#read.name;
    this.value = this.#read.value;
    this.#encoding = encoding;
    this.#readOne = present(encoding.readOne, "a way to read one element");
    // Pass a size check that does nothing. The value's size was checked during validation, and must not be counted twice.
    this.#reader = new RdbReader({ buf: reader.buf, start: reader.at, end: reader.end }, () => {});
    this.#offsets = new Uint32Array(count + 1);
  }

  /** Records the offset of each element in the payload. */
  *locate(): Steps {
    const reader = this.#reader;
    const head = reader.fork();
    head.length();
    this.#offsets[0] = head.at;
    let index = 0;
    yield* this.#encoding.walk(reader, this.#read, () => {
      this.#offsets[++index] = reader.at;
    });
  }

  stand(index: number): void {
    this.#reader.at = this.#offsets[index] as number;
    this.#readOne(this.#reader, this.#read);
  }
}
