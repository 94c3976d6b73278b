/**
 * A Transaction wrapper that records what one command does to each key that it looks up.
 * Keyspace notifications are derived from this journal (event-rules.ts), so the commands need no code for them.
 */

import { streamFacts } from "../../datatypes/stream/facts.ts";
import type { KeySpan } from "../../engine/format/key-span.ts";
import { endsWithLastField, recordEndMs, recordExpireAtMs } from "../../engine/format/record-format.ts";
import {
  type FieldChange,
  type KeyVisitor,
  type PageChange,
  type PageNumber,
  type Transaction,
  type TreeId,
  View,
} from "../../engine/transaction.ts";

const view = new View();

/** The state of one key before and after a command. */
export class KeyStory {
  readonly database: number;
  /** The key, as a latin1 string. */
  readonly key: string;
  /**
   * The key's state before the command. `wasLive`: it had a value. `wasExpired`: it had a record that had expired.
   * `hadExpiry`: it had a live value with an expiry.
   */
  readonly wasLive: boolean;
  readonly wasExpired: boolean;
  readonly hadExpiry: boolean;
  /** Whether the key was a hash that had expired because its last field had expired. */
  readonly wasEmptied: boolean;
  /** Whether the key has a value after the command. */
  isLive: boolean;
  /** Whether the command wrote or deleted the key's record. */
  isWritten = false;
  /**
   * The stream changes that the command made to this key, such as `createdConsumers`.
   * When a counter of `streamFacts` grows, the change is attributed to the key that was looked up last.
   */
  facts: (keyof typeof streamFacts)[] | undefined;
  fieldChanges: Set<FieldChange> | undefined;

  /** @param record the key's stored record before the command, if it had one. */
  constructor(name: Pick<KeyStory, "database" | "key">, record: View | undefined, nowMs: number) {
    const endMs = record === undefined ? 0 : recordEndMs(record.buf, record.start);
    this.database = name.database;
    this.key = name.key;
    this.wasExpired = endMs > 0 && endMs <= nowMs;
    this.wasLive = record !== undefined && !this.wasExpired;
    this.hadExpiry = record !== undefined && this.wasLive && recordExpireAtMs(record.buf, record.start) !== 0;
    this.wasEmptied = record !== undefined && this.wasExpired && endsWithLastField(record.buf, record.start);
    this.isLive = this.wasLive;
  }
}

export class KeyJournal implements Transaction {
  readonly nowMs: Transaction["nowMs"];
  readonly random: Transaction["random"];
  readonly hashKey: Transaction["hashKey"];
  readonly loads: Transaction["loads"];
  /** Whether any record or page was written. */
  hasWritten = false;
  readonly #tx: Transaction;
  /** The keys that the command looked up, in the order of their first lookup. */
  readonly #stories = new Map<string, KeyStory>();
  #last: KeyStory | undefined;
  #facts = { ...streamFacts };

  constructor(tx: Transaction) {
    this.#tx = tx;
    this.nowMs = tx.nowMs;
    this.random = tx.random;
    this.hashKey = tx.hashKey;
    this.loads = tx.loads;
  }

  get slot(): number | undefined {
    return this.#tx.slot;
  }

  get isApproximate(): boolean {
    return this.#tx.isApproximate === true;
  }

  get hasExactCounts(): boolean {
    return this.#tx.hasExactCounts !== false;
  }

  get mayShareTrees(): boolean {
    return this.#tx.mayShareTrees === true;
  }

  get database(): number {
    return this.#tx.database;
  }

  set database(database: number) {
    this.#tx.database = database;
  }

  /** Call this after the command has run. Returns what happened to each key that the command looked up. */
  close(): readonly KeyStory[] {
    this.#noteFacts();
    return [...this.#stories.values()];
  }

  /** Returns undefined if the command did not look the key up. */
  find(database: number, key: string): KeyStory | undefined {
    return this.#stories.get(`${database}:${key}`);
  }

  readRecord(buf: Buffer, start: number, end: number, out: View): boolean {
    const isStored = this.#tx.readRecord(buf, start, end, out);
    if (this.loads.isProbing) return isStored;
    const { database } = this;
    const key = buf.toString("latin1", start, end);
    this.#noteFacts();
    this.#last = this.find(database, key);
    if (this.#last === undefined) {
      this.#last = new KeyStory({ database, key }, isStored ? out : undefined, this.nowMs);
      this.#stories.set(`${database}:${key}`, this.#last);
    }
    return isStored;
  }

  writeRecord(key: Pick<View, "buf" | "start" | "end">, head: Buffer, body: Buffer, start: number, end: number): void {
    this.#noteWrite(key, true);
    this.#tx.writeRecord(key, head, body, start, end);
  }

  borrowBuffer(sizeBytes: number): Buffer | undefined {
    return this.#tx.borrowBuffer?.(sizeBytes);
  }

  deleteRecord(buf: Buffer, start: number, end: number): void {
    this.#noteWrite({ buf, start, end }, false);
    this.#tx.deleteRecord(buf, start, end);
  }

  newTreeId(): TreeId {
    return this.#tx.newTreeId();
  }

  readPage(tree: TreeId, page: PageNumber, out: View): void {
    this.#tx.readPage(tree, page, out);
  }

  missAlso(tree: TreeId, page: PageNumber): boolean {
    return this.#tx.missAlso?.(tree, page) ?? false;
  }

  writePage(tree: TreeId, page: PageNumber, bytes: Buffer): void {
    this.hasWritten = true;
    this.#tx.writePage(tree, page, bytes);
  }

  editPage(tree: TreeId, page: PageNumber, change: PageChange): View {
    this.hasWritten = true;
    return this.#tx.editPage(tree, page, change);
  }

  deletePage(tree: TreeId, page: PageNumber): void {
    this.hasWritten = true;
    this.#tx.deletePage(tree, page);
  }

  discardTree(tree: TreeId): void {
    this.#tx.discardTree(tree);
  }

  scanRecords(fromHash: number, visit: (key: View, value: View) => boolean, expectedCount?: number): number {
    return this.#tx.scanRecords(fromHash, visit, expectedCount);
  }

  hasKeyIndex(): boolean {
    return this.#tx.hasKeyIndex();
  }

  scanKeys(span: KeySpan, visit: KeyVisitor): KeySpan | undefined {
    return this.#tx.scanKeys(span, visit);
  }

  recordCount(): number {
    return this.#tx.recordCount();
  }

  expiringCount(): number {
    return this.#tx.expiringCount();
  }

  flushDatabase(): void {
    this.#tx.flushDatabase();
  }

  flushAll(): void {
    this.#tx.flushAll();
  }

  swapDatabases(one: number, other: number): void {
    this.#tx.swapDatabases(one, other);
  }

  noteDeadline(atMs: number): void {
    this.#tx.noteDeadline?.(atMs);
  }

  noteFieldChange(change: FieldChange): void {
    if (this.#last === undefined) return;
    this.#last.fieldChanges ??= new Set();
    this.#last.fieldChanges.add(change);
  }

  #noteWrite({ buf, start, end }: Pick<View, "buf" | "start" | "end">, isLive: boolean): void {
    const key = buf.toString("latin1", start, end);
    if (this.find(this.database, key) === undefined) this.readRecord(buf, start, end, view);
    const story = this.find(this.database, key) as KeyStory;
    story.isWritten = true;
    story.isLive = isLive;
    this.hasWritten = true;
  }

  #noteFacts(): void {
    const story = this.#last;
    for (const name of FACTS) {
      if (story !== undefined && streamFacts[name] !== this.#facts[name]) story.facts = [...(story.facts ?? []), name];
      this.#facts[name] = streamFacts[name];
    }
  }
}

const FACTS = Object.keys(streamFacts) as (keyof typeof streamFacts)[];
