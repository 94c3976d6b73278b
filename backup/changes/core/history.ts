/**
 * Collects a table's changes in time order, in a list of bounded length. A flush or swap is logged in each slot, and these parts
 * are merged into one item. Changes that a failover has voided are marked.
 *
 * If there are too many changes, the earliest and the latest are kept.
 * Flushes and swaps have a separate limit, so that key writes cannot displace them.
 */

import { type EntryPlace, isVoided, type Rewind } from "../../archive/core/slot-trail.ts";
import type { TailEntry } from "../../archive/tail.ts";
import type { Change, KeyChange, TableChange } from "./changes.ts";

/**
 * The largest expected difference between the times at which different slots log the same flush or swap.
 * It allows for clock skew.
 */
export const PARTS_APART_MS = 2000;
const KEPT_KEYS = 10;

interface Part extends EntryPlace {
  readonly slot: number;
  readonly timeMs: number;
  isLost: boolean;
}

export interface HistoryItem {
  readonly change: TableChange | (KeyChange & { readonly keyCount: number });
  /** One part for each slot in which the change was logged. Never empty. */
  readonly parts: Part[];
}

export interface Omission {
  readonly count: number;
  readonly fromMs: number;
  readonly untilMs: number;
}

export function timeOf({ parts }: HistoryItem): number {
  return parts.reduce((least, { timeMs }) => Math.min(least, timeMs), Number.POSITIVE_INFINITY);
}

class BoundedList {
  omission: Omission | undefined;
  readonly #limit: number;
  readonly #first: HistoryItem[] = [];
  /** The latest items, in a ring buffer. The oldest of them is at the index `#oldestAt`. */
  readonly #last: HistoryItem[] = [];
  #oldestAt = 0;

  constructor(limit: number) {
    this.#limit = limit;
  }

  get items(): HistoryItem[] {
    return [...this.#first, ...this.#last.slice(this.#oldestAt), ...this.#last.slice(0, this.#oldestAt)];
  }

  add(item: HistoryItem): void {
    const lastCount = Math.floor(this.#limit / 2);
    if (this.#first.length < this.#limit - lastCount) this.#first.push(item);
    else if (this.#last.length < lastCount) this.#last.push(item);
    else {
      const timeMs = timeOf(this.#last[this.#oldestAt] ?? item);
      const { count = 0, fromMs = timeMs, untilMs = timeMs } = this.omission ?? {};
      this.omission = { count: count + 1, fromMs: Math.min(fromMs, timeMs), untilMs: Math.max(untilMs, timeMs) };
      if (lastCount === 0) return;
      this.#last[this.#oldestAt] = item;
      this.#oldestAt = (this.#oldestAt + 1) % lastCount;
    }
  }
}

export class History {
  readonly #ofTable: BoundedList;
  readonly #ofKeys: BoundedList;
  /**
   * The latest flush or swap, keyed by its command and databases.
   * Entries of the same command from other slots are merged into it.
   */
  readonly #open = new Map<string, HistoryItem>();

  constructor(limit: number) {
    this.#ofTable = new BoundedList(limit);
    this.#ofKeys = new BoundedList(limit);
  }

  get items(): HistoryItem[] {
    return [...this.#ofTable.items, ...this.#ofKeys.items].sort(compareItems);
  }

  get omissions(): Omission[] {
    return [this.#ofTable.omission, this.#ofKeys.omission].filter((omission) => omission !== undefined);
  }

  add({ slot, term, index, timeMs }: Omit<TailEntry<unknown>, "value">, change: Change): void {
    const part = { slot, term, index, timeMs, isLost: false };
    if ("keys" in change) {
      const { keys } = change;
      this.#ofKeys.add({ change: { ...change, keys: keys.slice(0, KEPT_KEYS), keyCount: keys.length }, parts: [part] });
      return;
    }
    const name = `${change.command} ${change.databases}`;
    const earlier = this.#open.get(name)?.parts ?? [];
    const isNear = Math.abs(timeMs - (earlier.at(-1)?.timeMs ?? Number.NEGATIVE_INFINITY)) <= PARTS_APART_MS;
    const repeatedAt = isNear ? earlier.findIndex((other) => other.slot === slot) : -1;
    if (isNear && repeatedAt < 0) return void earlier.push(part);
    const item = { change, parts: [...(isNear ? earlier.splice(findSecond(earlier, repeatedAt, timeMs)) : []), part] };
    this.#open.set(name, item);
    this.#ofTable.add(item);
  }

  rewind(slot: number, rewind: Rewind): void {
    for (const { parts } of [...this.#ofTable.items, ...this.#ofKeys.items]) {
      for (const part of parts) part.isLost ||= part.slot === slot && isVoided(part, rewind);
    }
  }
}

/** Orders items by time. Within one millisecond, items are ordered only if they share a slot, by their log index. */
function compareItems(one: HistoryItem, other: HistoryItem): number {
  const indexIn = ({ parts }: HistoryItem, slot: number | undefined) => parts.find((part) => part.slot === slot)?.index;
  const slot = (one.parts.length === 1 ? one : other).parts[0]?.slot;
  return timeOf(one) - timeOf(other) || (indexIn(one, slot) ?? Number.NaN) - (indexIn(other, slot) ?? Number.NaN) || 0;
}

/**
 * Separates the log entries of two identical commands in quick succession, such as two FLUSHALLs.
 * Returns the index in `parts` at which the second begins.
 * The second command is noticed only when a slot appears twice, but it may have reached other slots before that.
 * So the split is made at the longest pause.
 * @param repeatedAt the index of that slot's first appearance.
 */
function findSecond(parts: readonly Part[], repeatedAt: number, nextMs: number): number {
  const pauseBefore = (at: number) => (parts[at]?.timeMs ?? nextMs) - (parts[at - 1] as Part).timeMs;
  let best = parts.length;
  for (let at = parts.length - 1; at > repeatedAt; at--) if (pauseBefore(at) > pauseBefore(best)) best = at;
  return best;
}
