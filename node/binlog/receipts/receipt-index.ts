/**
 * Says where the receipts of forwarded writes are in the node's log. Every replica fills it as it appends, and recovery rebuilds it.
 *
 * Invariants
 * 1. The index has each receipt of a slot that was appended in the last `completeMs(log)`, unless its sender's lowest number has
 *    passed it. So a missing receipt proves nothing about a write that was sent earlier.
 * 2. A position is only a hint, because a failed turn or a cut leaves it in place. The reader must check the entry.
 * 3. The gap mark is durable before the files lose a receipt of the last KEEP_MS.
 */

import type { Clock } from "../../base/clock.ts";
import { REDIS_SLOT_COUNT } from "../../meta/slot.ts";
import type { LoggedTicket } from "../../meta/ticket.ts";
import type { SlotLog } from "../log-index.ts";
import type { GapMark } from "./gap-mark.ts";

/** A sender's receipts are forgotten when it has got no new one for this long. */
export const KEEP_MS = 60_000;
/** With these limits, the index takes about 40 MiB at most. */
export const MAX_SENDERS = 65_536;
export const MAX_RECEIPTS = 524_288;
/** At a limit, the index shrinks to this share of it. */
const SHED_SHARE = 3 / 4;
/** The numbers in `SenderReceipts.items` for each receipt. */
const ITEM_LENGTH = 3;

type IndexedLog = Pick<SlotLog, "table" | "slot" | "index">;

interface SenderReceipts {
  readonly id: number;
  lowest: number;
  /** No receipt was appended after this monotonic time. Infinity until the next sweep, so that an append reads no clock. */
  lastMs: number;
  /** Each receipt's number, slot (`keyOf`) and index, in the order of the log. */
  readonly items: number[];
  /** The length of `items` at which the numbers below `lowest` are removed. */
  pruneLength: number;
}

export class ReceiptIndex {
  /** The number of receipts in the index. */
  count = 0;
  readonly #clock: Clock;
  readonly #mark: GapMark;
  readonly #senders = new Map<number, SenderReceipts>();
  #last: SenderReceipts | undefined;
  /** No forgotten receipt was appended after this time. */
  #forgottenMs: number;
  /** When a snapshot last replaced each slot's log. */
  readonly #copiedMs = new WeakMap<IndexedLog, number>();
  /** When the index or the log last lost a receipt that was younger than KEEP_MS. */
  #gapMs: number;

  constructor(clock: Clock, mark: GapMark) {
    const nowMs = clock.monotonicMs();
    this.#clock = clock;
    this.#mark = mark;
    this.#gapMs = this.#forgottenMs = mark.isSet ? nowMs : nowMs - KEEP_MS;
  }

  /** Records that the slot's last entry has a receipt. */
  note(log: IndexedLog, { sender: id, number, lowest }: LoggedTicket): void {
    const sender = this.#last?.id === id ? this.#last : this.#enter(id);
    const { items } = sender;
    sender.lastMs = Number.POSITIVE_INFINITY;
    if (lowest > sender.lowest) sender.lowest = lowest;
    items.push(number, keyOf(log), log.index);
    this.count++;
    if (items.length >= sender.pruneLength) this.#prune(sender);
    if (this.count > MAX_RECEIPTS) this.#shedReceipts();
  }

  /**
   * Returns the indexes of those of a sender's receipts in the slot whose numbers are `asked`.
   * A number that the sender has reported as answered gets 0, which no log holds.
   */
  find(log: IndexedLog, id: number, asked: ReadonlySet<number>): ReadonlyMap<number, number> {
    const found = new Map<number, number>();
    const { items = [], lowest = 0 } = this.#senders.get(id) ?? {};
    const key = keyOf(log);
    for (let at = 0; at < items.length; at += ITEM_LENGTH) {
      const number = items[at] as number;
      if (items[at + 1] === key && asked.has(number)) found.set(number, items[at + 2] as number);
    }
    for (const number of asked) if (number < lowest) found.set(number, 0);
    return found;
  }

  /** For how long the index has been complete for the slot (invariant 1). */
  completeMs(log: IndexedLog): number {
    return this.#clock.monotonicMs() - Math.max(this.#forgottenMs, this.#copiedMs.get(log) ?? this.#forgottenMs);
  }

  /** Forgets the senders that have been silent for KEEP_MS. Call it about once a second. */
  async sweep(): Promise<void> {
    const nowMs = this.#clock.monotonicMs();
    for (const sender of this.#senders.values()) {
      sender.lastMs = Math.min(sender.lastMs, nowMs);
      if (sender.lastMs <= nowMs - KEEP_MS) this.#forget(sender);
    }
    if (this.#mark.isSet && !this.#hasRecentGap) await this.#mark.clear();
  }

  /** Returns a function that gives the lowest index that a slot's receipts need, or Infinity. */
  listNeeds(): (log: IndexedLog) => number {
    const needs = new Map<number, number>();
    for (const { items, lowest } of this.#senders.values()) {
      for (let at = 0; at < items.length; at += ITEM_LENGTH) {
        const [key, index] = [items[at + 1] as number, items[at + 2] as number];
        if ((items[at] as number) >= lowest) needs.set(key, Math.min(index, needs.get(key) ?? index));
      }
    }
    return (log) => needs.get(keyOf(log)) ?? Number.POSITIVE_INFINITY;
  }

  /**
   * Call this before segments are deleted. If it resolves to false, they must stay for now.
   * @param losesReceipts whether the segments hold entries that `listNeeds` asks for.
   */
  async admitTrim(losesReceipts: boolean): Promise<boolean> {
    if (losesReceipts) this.#gapMs = this.#clock.monotonicMs();
    return !this.#hasRecentGap || (await this.#mark.set());
  }

  /** Call this before a snapshot replaces the slot's log. If it resolves to false, the snapshot must not be installed. */
  admitCopy(log: IndexedLog): Promise<boolean> {
    this.#gapMs = this.#clock.monotonicMs();
    this.#copiedMs.set(log, this.#gapMs);
    return this.#mark.set();
  }

  get #hasRecentGap(): boolean {
    return this.#clock.monotonicMs() - this.#gapMs < KEEP_MS;
  }

  #enter(id: number): SenderReceipts {
    if (this.#senders.size >= MAX_SENDERS && !this.#senders.has(id)) this.#shedSenders();
    this.#last = this.#senders.getOrInsertComputed(id, createSender);
    return this.#last;
  }

  #prune(sender: SenderReceipts): void {
    const { items, lowest } = sender;
    let length = 0;
    for (let at = 0; at < items.length; at += ITEM_LENGTH) {
      if ((items[at] as number) < lowest) continue;
      for (let i = 0; i < ITEM_LENGTH; i++) items[length++] = items[at + i] as number;
    }
    this.count -= (items.length - length) / ITEM_LENGTH;
    items.length = length;
    sender.pruneLength = 2 * (length + ITEM_LENGTH);
  }

  #shedSenders(): void {
    const nowMs = this.#clock.monotonicMs();
    const ageOf = ({ lastMs }: SenderReceipts) => nowMs - Math.min(lastMs, nowMs);
    const oldestFirst = [...this.#senders.values()].sort((a, b) => ageOf(b) - ageOf(a));
    for (const sender of oldestFirst.slice(0, -SHED_SHARE * MAX_SENDERS)) this.#forget(sender);
  }

  /** Forgets the senders with the most receipts. Their lowest numbers are stuck behind a write that takes very long. */
  #shedReceipts(): void {
    const senders = [...this.#senders.values()];
    for (const sender of senders) this.#prune(sender);
    for (const sender of senders.sort((a, b) => b.items.length - a.items.length))
      if (this.count > SHED_SHARE * MAX_RECEIPTS) this.#forget(sender);
  }

  #forget(sender: SenderReceipts): void {
    const nowMs = this.#clock.monotonicMs();
    this.#senders.delete(sender.id);
    this.#last = undefined;
    this.count -= sender.items.length / ITEM_LENGTH;
    this.#forgottenMs = Math.max(this.#forgottenMs, Math.min(sender.lastMs, nowMs));
    if (sender.lastMs > nowMs - KEEP_MS) this.#gapMs = nowMs;
  }
}

function createSender(id: number): SenderReceipts {
  return { id, lowest: 0, lastMs: Number.POSITIVE_INFINITY, items: [], pruneLength: 2 * ITEM_LENGTH };
}

function keyOf({ table, slot }: IndexedLog): number {
  return table * REDIS_SLOT_COUNT + slot;
}
