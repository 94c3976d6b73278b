/**
 * A Transaction for a dry run of a command over several slots. It only reads from the slots' open transactions, and keeps all
 * writes to itself. So the caller learns the command's reply and the keys that it would change.
 *
 * Tree ids are unique only within a slot, so the trial gives each tree an id of its own.
 * A record with trees is returned as a copy with those ids.
 * Operations on a whole slot, such as scans, fail an assertion.
 */

import { AssertionError, present } from "../../base/assert.ts";
import type { HashKey } from "../../base/bytes/hash.ts";
import type { Prng } from "../../base/prng.ts";
import { nameOfKey } from "../../meta/tables/databases.ts";
import {
  descriptorsOffset,
  isRecordTree,
  recordEndMs,
  recordPayloadStart,
  recordType,
} from "../format/record-format.ts";
import type { TransactionLoads } from "../transaction.ts";
import { type PageChange, type PageNumber, type Transaction, type TreeId, View } from "../transaction.ts";
import { DESCRIPTOR_BYTES, treeLastPage, treeMayHaveBuffers } from "../trees/tree-pages.ts";

const TREE_ID_BYTES = 6;

/** The underlying transactions of a trial, one per slot. */
export interface SlotTransactions {
  slotOf(buf: Buffer, start: number, end: number): number;
  /** Returns the slot's transaction, and begins it if necessary. */
  transactionOf(slot: number): Transaction;
}

interface TreeOrigin {
  readonly slot: number;
  readonly tree: TreeId;
  /** The first page number that the slot's tree had not allocated when the trial first read its record. */
  readonly pageEnd: PageNumber;
  /**
   * The pages that the trial has read from the slot. Set only for a tree with write buffers.
   * Such a tree reuses page numbers, so `pageEnd` does not show which pages exist.
   * This set does, because the tree reads every existing page before it changes or deletes it.
   */
  readonly readPages: Set<PageNumber> | undefined;
}

/** Whether a page that the trial writes or deletes already exists in the slot. */
export function isStoredPage(origin: TreeOrigin | undefined, page: PageNumber): boolean {
  return origin !== undefined && (origin.readPages?.has(page) ?? page < origin.pageEnd);
}

export interface TrialTree {
  /** Identifies the real tree, from which unchanged pages are read. Absent if the dry run has created the tree. */
  readonly origin?: TreeOrigin;
  readonly written: Map<PageNumber, Buffer>;
  /** The pages of the real tree (`origin`) that the command has deleted and not written again. */
  readonly deleted: Set<PageNumber>;
  isDiscarded: boolean;
}

/** A key that the command has written or deleted. */
export interface TrialChange {
  readonly database: number;
  readonly key: Buffer;
  /** The new record, or undefined if the key was deleted. */
  readonly value: Buffer | undefined;
}

export class TrialTransaction implements Transaction {
  readonly nowMs: number;
  readonly random: Prng;
  readonly hashKey: HashKey;
  readonly loads: TransactionLoads;
  database = 0;
  /** If true, a copy of a value may share the original's trees. Set it only if the results are read, but never committed. */
  mayShareTrees = false;
  /** The earliest time given to `noteDeadline`. */
  deadlineMs = Number.POSITIVE_INFINITY;
  readonly scanRecords = refuse;
  readonly hasKeyIndex = refuse;
  readonly scanKeys = refuse;
  readonly recordCount = refuse;
  readonly expiringCount = refuse;
  readonly flushDatabase = refuse;
  readonly flushAll = refuse;
  readonly swapDatabases = refuse;
  readonly #slots: SlotTransactions;
  /** The changed keys by `nameOfKey`, in the order of their first change. */
  readonly #changes = new Map<string, TrialChange>();
  /** The trial's trees. The tree with id n is at index n − 1. */
  readonly #trees: TrialTree[] = [];
  readonly #ids = new Map<string, TreeId>();
  readonly #edited = new View();
  /** Caches `firstExpiryMs`. It becomes undefined when the record with the earliest expiry is replaced. */
  #firstExpiryMs: number | undefined = Number.POSITIVE_INFINITY;

  constructor(
    slots: SlotTransactions,
    { nowMs, random, hashKey, loads }: Pick<Transaction, "nowMs" | "random" | "hashKey" | "loads">,
  ) {
    this.#slots = slots;
    this.nowMs = nowMs;
    this.random = random;
    this.hashKey = hashKey;
    this.loads = loads;
  }

  get changes(): readonly TrialChange[] {
    return [...this.#changes.values()];
  }

  /** The earliest expiry among the records that the trial has written, in ms since 1970. */
  get firstExpiryMs(): number {
    this.#firstExpiryMs ??= this.#changes
      .values()
      .reduce((firstMs, { value }) => Math.min(firstMs, expiryMsOf(value)), Number.POSITIVE_INFINITY);
    return this.#firstExpiryMs;
  }

  /** The trial's trees. The tree with id n is at index n − 1. */
  get trees(): readonly TrialTree[] {
    return this.#trees;
  }

  readRecord(buf: Buffer, start: number, end: number, out: View): boolean {
    const change = this.#changes.size === 0 ? undefined : this.#changes.get(nameOfKey(this.database, buf, start, end));
    if (change !== undefined) return change.value !== undefined && show(change.value, out);
    const slot = this.#slots.slotOf(buf, start, end);
    const below = this.#slots.transactionOf(slot);
    below.database = this.database;
    if (!below.readRecord(buf, start, end, out)) return false;
    return !isRecordTree(out.buf, out.start) || show(this.#withOwnIds(slot, out), out);
  }

  writeRecord(key: Pick<View, "buf" | "start" | "end">, head: Buffer, body: Buffer, start: number, end: number): void {
    this.#change(key.buf.subarray(key.start, key.end), Buffer.concat([head, body.subarray(start, end)]));
  }

  deleteRecord(buf: Buffer, start: number, end: number): void {
    this.#change(buf.subarray(start, end), undefined);
  }

  newTreeId(): TreeId {
    return this.#trees.push({ written: new Map(), deleted: new Set(), isDiscarded: false });
  }

  readPage(tree: TreeId, page: PageNumber, out: View): void {
    const { origin, written } = this.#treeOf(tree);
    const bytes = written.get(page);
    if (bytes !== undefined) show(bytes, out);
    else {
      const stored = present(origin, "the origin of a page that was not written");
      this.#slots.transactionOf(stored.slot).readPage(stored.tree, page, out);
      stored.readPages?.add(page);
    }
  }

  missAlso(tree: TreeId, page: PageNumber): boolean {
    const { origin, written } = this.#treeOf(tree);
    if (origin === undefined || written.has(page)) return false;
    return this.#slots.transactionOf(origin.slot).missAlso?.(origin.tree, page) ?? false;
  }

  writePage(tree: TreeId, page: PageNumber, bytes: Buffer): void {
    const { written, deleted } = this.#treeOf(tree);
    written.set(page, bytes);
    deleted.delete(page);
  }

  editPage(tree: TreeId, page: PageNumber, { capacity }: PageChange): View {
    const edited = this.#edited;
    const { written } = this.#treeOf(tree);
    this.readPage(tree, page, edited);
    if (written.has(page) && edited.end >= capacity) return edited;
    const copy = Buffer.allocUnsafe(Math.max(capacity, edited.end - edited.start));
    copy.fill(0, edited.buf.copy(copy, 0, edited.start, edited.end));
    written.set(page, copy);
    show(copy, edited);
    return edited;
  }

  deletePage(tree: TreeId, page: PageNumber): void {
    const { origin, written, deleted } = this.#treeOf(tree);
    written.delete(page);
    if (isStoredPage(origin, page)) deleted.add(page);
  }

  discardTree(tree: TreeId): void {
    this.#treeOf(tree).isDiscarded = true;
  }

  noteDeadline(atMs: number): void {
    this.deadlineMs = Math.min(this.deadlineMs, atMs);
  }

  #change(key: Buffer, value: Buffer | undefined): void {
    const { database } = this;
    const name = nameOfKey(database, key, 0, key.length);
    const first = this.#firstExpiryMs;
    const [before, after] = [expiryMsOf(this.#changes.get(name)?.value), expiryMsOf(value)];
    this.#firstExpiryMs =
      first === undefined || (before === first && after > first) ? undefined : Math.min(first, after);
    this.#changes.set(name, { database, key, value });
  }

  #treeOf(id: TreeId): TrialTree {
    return present(this.#trees[id - 1], "a tree that this transaction has named");
  }

  #withOwnIds(slot: number, record: View): Buffer {
    const copy = Buffer.from(record.buf.subarray(record.start, record.end));
    const first = recordPayloadStart(copy, 0) + descriptorsOffset(recordType(copy, 0));
    for (let at = first; at + DESCRIPTOR_BYTES <= copy.length; at += DESCRIPTOR_BYTES) {
      const tree = copy.readUIntBE(at, TREE_ID_BYTES);
      const name = `${slot}/${tree}`;
      const readPages = treeMayHaveBuffers(copy, at) ? new Set<PageNumber>() : undefined;
      const origin = { slot, tree, pageEnd: treeLastPage(copy, at) + 1, readPages };
      const id =
        this.#ids.get(name) ?? this.#trees.push({ origin, written: new Map(), deleted: new Set(), isDiscarded: false });
      this.#ids.set(name, id);
      copy.writeUIntBE(id, at, TREE_ID_BYTES);
    }
    return copy;
  }
}

function show(bytes: Buffer, out: View): true {
  out.buf = bytes;
  out.start = 0;
  out.end = bytes.length;
  return true;
}

function refuse(): never {
  throw new AssertionError("a trial reads and writes keys by their names");
}

function expiryMsOf(record: Buffer | undefined): number {
  return (record && recordEndMs(record, 0)) || Number.POSITIVE_INFINITY;
}
