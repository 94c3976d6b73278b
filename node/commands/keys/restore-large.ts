/**
 * RESTORE of a large set, hash or sorted set: it sorts the elements and builds full pages, where inserting them in the
 * payload's order would descend the tree for each. The sort also finds duplicates. The pages differ from those that inserts
 * give, and so does the slot's size. So this is for entries of FULL_PAGES_LEVEL and above.
 */

import { assert, present } from "../../base/assert.ts";
import type { Steps } from "../../base/steps.ts";
import { type ByteRange, type Collection, FULL_PAGES_LEVEL } from "../../datatypes/collections/collection.ts";
import { orderByHash } from "../../datatypes/collections/hash-order.ts";
import type { ValuedElements } from "../../datatypes/collections/hashed-tree.ts";
import { KeyedCollection } from "../../datatypes/collections/keyed-collection.ts";
import { type CollectionEncoding, RdbElement } from "../../datatypes/dump/rdb-elements.ts";
import { RdbReader, refuseUnless } from "../../datatypes/dump/rdb-reader.ts";
import { ScoredMembers } from "../../datatypes/zset/scored-members.ts";
import { Zset } from "../../datatypes/zset/zset.ts";
import { RECORD_ZSET } from "../../engine/format/record-format.ts";
import type { Transaction } from "../../engine/transaction.ts";

/** So many different elements never fit the inline form. A constant of FULL_PAGES_LEVEL. */
const MIN_COUNT = 1024;
/** What the sort, and then the order and the pages, take for an element of a set or a hash, beside its bytes. */
const ELEMENT_BYTES = 24;

export interface RestoreTarget {
  readonly tx: Transaction;
  /** Learns how much more memory is about to be taken, and may throw. */
  readonly checkRoom: (sizeBytes: number) => void;
}

/** A collection in a payload. */
export interface PayloadCollection {
  readonly encoding: CollectionEncoding;
  /** Stands before the collection. */
  readonly reader: RdbReader;
}

/** One that is well-formed, but may have duplicates. */
export interface CheckedCollection extends PayloadCollection {
  readonly count: number;
  /** At least the bytes of all names. */
  readonly sizeBytes: number;
}

/** Gives the elements to a collection of their type that `openEmpty` has opened. */
export type FillCollection = (collection: Collection) => Steps;

/** Whether it is for `sortLarge`. Packed encodings are for small values, and lists are in order already. @throws RefusedPayload */
export function isRestoredAsLarge({ encoding, reader }: PayloadCollection, level: number = FULL_PAGES_LEVEL): boolean {
  return level >= FULL_PAGES_LEVEL && encoding.readOne !== undefined && reader.fork().length() >= MIN_COUNT;
}

/** Changes nothing yet. @throws RefusedPayload where a name comes twice. */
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
  // That is more than the sort takes, and a refusal comes before the work.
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

/** The elements where they lie in the payload. Each is read again when it is wanted, so no value is copied for the sort. */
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
    // The check has admitted the value's size. Reading an element twice must not count it twice.
    this.#reader = new RdbReader({ buf: reader.buf, start: reader.at, end: reader.end }, () => {});
    this.#offsets = new Uint32Array(count + 1);
  }

  /** Finds where each element begins: the first behind the count, and each other where the one before it ends. */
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
