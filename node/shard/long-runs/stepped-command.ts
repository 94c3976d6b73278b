/**
 * Executes a command in steps, without keeping a transaction open. The command reads copies of the slots' records and pages, and
 * writes to a private trial transaction (engine/transactions/trial-transaction.ts). The written pages then move to a draft, so
 * the committing transaction writes only the records. Both leaders and replays use this class.
 *
 * Invariants
 * 1. The caller ensures that no key changes after the command has read it, and abandons the command from `validUntilMs` on.
 * 2. Given that, `apply` has the same effect as running the command in the committing transaction,
 *    including the ids of new trees.
 */

import { present } from "../../base/assert.ts";
import { copyOfRange, readU48, writeU48 } from "../../base/bytes/bytes.ts";
import type { HashKey } from "../../base/bytes/hash.ts";
import type { Clock } from "../../base/clock.ts";
import { noteValues } from "../../base/network/large-reads.ts";
import { Prng } from "../../base/prng.ts";
import { isPauseDueAfterCopy, type Steps } from "../../base/steps.ts";
import { type AtCommit, steppingOf } from "../../commands/steps/in-steps.ts";
import { WHOLE_REPLY } from "../../commands/steps/reply-part.ts";
import type { DataContext } from "../../commands/table/command.ts";
import { Lookahead } from "../../datatypes/lookahead.ts";
import { Scratch } from "../../datatypes/scratch.ts";
import {
  descriptorsOffset,
  isRecordTree,
  recordEndMs,
  recordPayloadStart,
  recordTreeIds,
  recordType,
} from "../../engine/format/record-format.ts";
import { type PageNumber, type Transaction, type TreeId, View, WALK_PAGES } from "../../engine/transaction.ts";
import type { Loads } from "../../engine/transactions/loads.ts";
import { ReadOnlyTransaction } from "../../engine/transactions/read-only-transaction.ts";
import { isStoredPage, TrialTransaction } from "../../engine/transactions/trial-transaction.ts";
import { FIRST_DRAFT_TREE, type ValueDraft } from "../../engine/transactions/value-draft.ts";
import { BYTES, LEAF_MAX_BYTES } from "../../engine/trees/page.ts";
import { DESCRIPTOR_BYTES } from "../../engine/trees/tree-pages.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import type { BatchStep } from "../executor.ts";
import type { SlotData, TransactionStamp } from "../slot-data.ts";
import type { Prefetcher } from "./prefetcher.ts";

/** A step ends after STEP_MS, or after the command's generator has yielded STEP_PAUSES times, whichever comes first. */
const STEP_MS = 2;
const STEP_PAUSES = 32;
/** The most pages that are written to the draft in one transaction. */
const DRAFT_PAGES = 32;
/**
 * The size limit for the page copies that are cached for tree lookups.
 * It is in bytes, because a page with one large element can have any size.
 */
const MAX_KEPT_BYTES = 4 * 1024 * 1024;
const NO_BYTES = Buffer.alloc(0);
const view = new View();
const records = new Scratch();

/**
 * Advances the generator `steps` for up to about 2 ms, until it wants data from `prefetcher`, or until `isEnough` returns true.
 * Returns whether it has finished.
 */
export function takeStep(
  steps: Steps,
  { clock, prefetcher }: { readonly clock: Clock; readonly prefetcher: Prefetcher },
  isEnough = (): boolean => false,
): boolean {
  const untilMs = clock.monotonicMs() + STEP_MS;
  return prefetcher.run(() => {
    for (let count = 0; count < STEP_PAUSES; count++) {
      if (steps.next().done) return true;
      if (prefetcher.hasWanted || isEnough() || clock.monotonicMs() >= untilMs) break;
    }
    return false;
  });
}

/** The slots that a command may read. */
export interface StepSlots {
  /** The slot that `apply` writes to. */
  readonly home: number;
  slotOf(buf: Buffer, start: number, end: number): number;
  dataOf(slot: number): SlotData;
}

export function oneSlot(data: SlotData): StepSlots {
  return { home: 0, slotOf: () => 0, dataOf: () => data };
}

export type StepStamp = Omit<TransactionStamp, "mayMiss">;

interface SteppedDeps {
  /** The loads of the command's `Prefetcher`. */
  readonly loads: Loads;
  readonly forgetPolls?: DataContext["forgetPolls"];
}

export class SteppedCommand {
  readonly trial: TrialTransaction;
  readonly #stamp: StepStamp;
  readonly #forgetPolls: DataContext["forgetPolls"];
  readonly #data: SlotData;
  readonly #readers = new Map<number, SlotReader>();
  readonly #home: SlotReader;
  #atCommit: AtCommit | void = undefined;
  #draft: ValueDraft | undefined;
  /** Maps each tree of the trial transaction to its id in the slot, or to its id in the draft if the tree is new. */
  #treeIds: readonly TreeId[] = [];
  #changesOldTrees = false;

  constructor(slots: StepSlots, stamp: StepStamp, { loads, forgetPolls }: SteppedDeps) {
    const data = slots.dataOf(slots.home);
    const reading = { ...stamp, mayMiss: false };
    data.begin(reading);
    const { hashKey } = data.tx;
    data.rollback();
    const transactionOf = (slot: number) => {
      const reader = this.#readers.get(slot) ?? new SlotReader(slots.dataOf(slot), reading, { hashKey, loads });
      this.#readers.set(slot, reader);
      return reader;
    };
    this.#stamp = stamp;
    this.#forgetPolls = forgetPolls;
    this.#data = data;
    this.#home = transactionOf(slots.home);
    this.trial = new TrialTransaction(
      { slotOf: slots.slotOf, transactionOf },
      { nowMs: stamp.nowMs, random: new Prng(stamp.seed), hashKey, loads },
    );
  }

  /** The earliest expiry among the keys that the command has read or written, in ms since 1970. */
  get validUntilMs(): number {
    return this.#readers
      .values()
      .reduce((firstMs, reader) => Math.min(firstMs, reader.firstExpiryMs), this.trial.firstExpiryMs);
  }

  /** How many records and pages the command has read so far, without its probes. */
  get readCount(): number {
    return this.#readers.values().reduce((sum, reader) => sum + reader.readCount, 0);
  }

  /**
   * Executes the command in steps, without changing any slot.
   * @param tx `this.trial`, or a wrapper around it.
   * @throws MISS only while the database is closed.
   */
  *execute({ command, argv }: BatchStep, reply: ReplyWriter, tx: Transaction = this.trial): Steps {
    const context = { argv, reply, tx, part: WHOLE_REPLY, stamp: this.#stamp, forgetPolls: this.#forgetPolls };
    const stepping = steppingOf(command);
    tx.database = argv.database;
    if (stepping === undefined) command.execute(context);
    else this.#atCommit = yield* stepping.begin(context);
  }

  /** Moves the written pages to a draft. Call it after `execute`, and only if all of the command's keys are in the home slot. */
  *prepareCommit(): Steps {
    let newCount = 0;
    this.#treeIds = this.trial.trees.map(({ origin }) => origin?.tree ?? FIRST_DRAFT_TREE + newCount++);
    const pages = this.#takePages();
    for (;;) {
      const batch = Array.from({ length: WALK_PAGES }, () => pages.next().value).filter((page) => page !== undefined);
      if (batch.length === 0) return;
      yield* this.#draftPages(batch, newCount);
    }
  }

  *#draftPages(pages: readonly PageWrite[], newCount: number): Steps {
    const lookUp = (index: number) => {
      const { tree, page, isOld } = pages[index] as PageWrite;
      if (isOld) this.#home.missInCache(tree, page);
    };
    const ahead = new Lookahead({ tx: this.#home, from: 0, to: pages.length, lookUp });
    for (let index = 0; index < pages.length; yield) {
      if (ahead.moveTo(index)) yield* ahead.load();
      const isFirst = this.#draft === undefined;
      this.#draft ??= this.#data.openDraft();
      const tx = this.#draft.begin(this.#stamp.nowMs, this.#home.loads);
      tx.readSynchronously();
      try {
        for (let i = 0; isFirst && i < newCount; i++) tx.newTreeId();
        const end = Math.min(pages.length, index + DRAFT_PAGES);
        do putPage(tx, pages[index++] as PageWrite);
        while (index < end && !isPauseDueAfterCopy(0));
      } catch (thrown) {
        tx.rollback();
        throw thrown;
      }
      tx.commit();
    }
  }

  /** Writes the command's prepared changes to `tx`, the transaction of the slot `StepSlots.home`. It may be retried after a MISS. */
  apply(tx: Transaction): void {
    const { database } = tx;
    const { changes, trees } = this.trial;
    this.#draft?.adoptTrees(tx, NO_BYTES);
    const owned = new Set<TreeId>();
    for (const { database, key, value } of changes) {
      tx.database = database;
      const isStored = tx.readRecord(key, 0, key.length, view);
      for (const tree of isStored ? recordTreeIds(view.buf, view.start, view.end) : []) owned.add(tree);
      if (value === undefined) tx.deleteRecord(key, 0, key.length);
      else this.#writeRecord(tx, key, value);
    }
    for (const [i, { origin, isDiscarded }] of trees.entries()) {
      // Discard an existing tree only if a record still owns it. Background expiry may have removed the record and its trees.
      if (isDiscarded && (origin === undefined || owned.has(origin.tree))) tx.discardTree(this.#inSlot(i + 1));
    }
    tx.database = database;
    this.#atCommit?.(tx);
  }

  /** Moves the draft's pages into the slot. Call it after `apply`, just before that transaction commits. */
  beforeCommit(): void {
    this.#draft?.moveToSlot(!this.#changesOldTrees);
  }

  /** Frees the draft, unless it has moved to the slot. Do not call this inside a transaction. */
  close(): void {
    this.#draft?.close();
    this.#draft = undefined;
  }

  /** Yields the changed pages. Each is removed from the trial transaction first, so that a large value is in memory only once. */
  *#takePages(): Generator<PageWrite, void> {
    for (const [i, { origin, written, deleted, isDiscarded }] of this.trial.trees.entries()) {
      if (origin !== undefined && isDiscarded) continue;
      const tree = this.#treeIds[i] as TreeId;
      this.#changesOldTrees ||= origin !== undefined && written.size + deleted.size > 0;
      for (const page of deleted) yield { tree, page, bytes: undefined, isOld: true };
      for (const [page, bytes] of written) {
        written.delete(page);
        yield { tree, page, bytes, isOld: isStoredPage(origin, page) };
      }
    }
  }

  #writeRecord(tx: Transaction, key: Buffer, value: Buffer): void {
    const copy = Buffer.from(value);
    const start = recordPayloadStart(copy, 0);
    if (isRecordTree(copy, 0)) {
      const first = start + descriptorsOffset(recordType(copy, 0));
      for (let at = first; at + DESCRIPTOR_BYTES <= copy.length; at += DESCRIPTOR_BYTES) {
        writeU48(copy, at, this.#inSlot(readU48(copy, at)));
      }
    }
    tx.writeRecord({ buf: key, start: 0, end: key.length }, copy.subarray(0, start), copy, start, copy.length);
  }

  #inSlot(trialId: TreeId): TreeId {
    const tree = present(this.#treeIds[trialId - 1], "a tree of the trial");
    return this.#draft?.inSlot(tree) ?? tree;
  }
}

interface PageWrite {
  readonly tree: TreeId;
  readonly page: PageNumber;
  /** Undefined: the page is deleted. */
  readonly bytes: Buffer | undefined;
  /** Whether the page already exists in the slot, so that this write replaces or deletes it. */
  readonly isOld: boolean;
}

function putPage(tx: Transaction, { tree, page, bytes, isOld }: PageWrite): void {
  // Read the old page first. The transaction needs its size to keep the slot's size correct.
  if (isOld) tx.readPage(tree, page, view);
  if (bytes === undefined) tx.deletePage(tree, page);
  else tx.writePage(tree, page, bytes);
}

/**
 * Reads a slot's records and pages, each in a short transaction of its own. An uncached read blocks, except in a probe.
 * It returns copies of the bytes, so they stay valid after the transaction has ended.
 */
class SlotReader extends ReadOnlyTransaction {
  /** The earliest expiry among the live records that were read. */
  firstExpiryMs = Number.POSITIVE_INFINITY;
  readCount = 0;
  readonly #data: SlotData;
  readonly #stamp: TransactionStamp;
  readonly #pages = new Map<TreeId, Map<PageNumber, Buffer>>();
  #keptBytes = 0;

  constructor(data: SlotData, stamp: TransactionStamp, { hashKey, loads }: { hashKey: HashKey; loads: Loads }) {
    super(stamp.nowMs, hashKey, loads);
    this.#data = data;
    this.#stamp = stamp;
  }

  readRecord(buf: Buffer, start: number, end: number, out: View): boolean {
    if (!this.loads.isProbing) this.readCount++;
    const data = this.#data;
    data.begin(this.#stamp, this.loads);
    try {
      data.tx.database = this.database;
      if (!data.tx.readRecord(buf, start, end, view)) return false;
      out.start = records.keep(view.buf, view.start, view.end);
      out.end = out.start + view.end - view.start;
      out.buf = records.buf;
    } finally {
      data.rollback();
    }
    const expireAtMs = recordEndMs(out.buf, out.start);
    if (expireAtMs > this.nowMs) this.firstExpiryMs = Math.min(this.firstExpiryMs, expireAtMs);
    return true;
  }

  readPage(tree: TreeId, page: PageNumber, out: View): void {
    if (!this.loads.isProbing) this.readCount++;
    if (this.show(this.#pages.get(tree)?.get(page), out)) return;
    const bytes = this.#copyPage(tree, page);
    this.show(bytes, out);
    // Do not cache the leaf pages of a large string, because they are only read sequentially.
    // Cached copies would be promoted to V8's old generation, and stay there until a full garbage collection.
    if (bytes[0] === BYTES) noteValues(bytes.length);
    else this.#keepPage(tree, page, bytes);
  }

  missAlso(tree: TreeId, page: PageNumber): boolean {
    return !this.#pages.get(tree)?.has(page) && this.missInCache(tree, page);
  }

  /** Like `missAlso`, but ignores this reader's copies. */
  missInCache(tree: TreeId, page: PageNumber): boolean {
    const data = this.#data;
    data.begin(this.#stamp, this.loads);
    try {
      return data.tx.missAlso?.(tree, page) ?? false;
    } finally {
      data.rollback();
    }
  }

  #keepPage(tree: TreeId, page: PageNumber, bytes: Buffer): void {
    if (this.#keptBytes >= MAX_KEPT_BYTES) {
      this.#pages.clear();
      this.#keptBytes = 0;
    }
    this.#keptBytes += Math.max(bytes.length, LEAF_MAX_BYTES);
    this.#pages.set(tree, (this.#pages.get(tree) ?? new Map<PageNumber, Buffer>()).set(page, bytes));
  }

  #copyPage(tree: TreeId, page: PageNumber): Buffer {
    const data = this.#data;
    data.begin(this.#stamp, this.loads);
    try {
      data.tx.readPage(tree, page, view);
      return copyOfRange(view.buf, view.start, view.end);
    } finally {
      data.rollback();
    }
  }
}
