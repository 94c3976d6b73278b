/**
 * Decides where a restore ends in each slot's log. That is normally the last entry at or before the moment.
 * If only some slots have their entry of a transaction, the restore ends before that transaction.
 * This module also checks that each entry follows the previous one. Memory is O(slots), whatever the log's size.
 *
 * Invariants, once `lower` changes nothing any more
 * 1. The entries of a transaction are all restored or all left out.
 *    Leaving out an entry also leaves out the rest of its slot's log.
 * 2. There is one exception. A failover can leave a partial transaction in the live table, which then continues in a later term.
 *    Such a transaction is restored as it is, because leaving it out would lose every write since that failover.
 */

import { crc32 } from "../../../node/base/bytes/crc32.ts";
import { ENTRY_HEADER_BYTES, EntryHeader, KIND_COMMANDS, readHeaderOf } from "../../../node/binlog/entry.ts";
import { GROUP_LINK_BYTES, type GroupLink, isGrouped, readGroupLink } from "../../../node/binlog/group-link.ts";
import type { LogPosition } from "../../../node/shard/replica/replica-log.ts";

/** A slot's archived log runs from the position of its base copy to `last`. */
export interface SlotSpan {
  readonly base: LogPosition;
  readonly last: LogPosition;
}

/**
 * How a restore treats a log entry:
 * - `needed`: the entry lies between the base copy and the moment.
 * - `skipped`: the entry comes after the moment.
 * - `broken`: the entry does not follow its slot's previous entry.
 */
export type EntryUse = "needed" | "skipped" | "broken";

interface SlotLog extends SlotSpan {
  read: LogPosition;
  /**
   * `dueIndex` is the index of the last log entry at or before the moment.
   * `endIndex` is that of the last entry to restore. It is lower if an incomplete transaction must be left out.
   */
  dueIndex: number;
  endIndex: number;
  /** The first index of each term after the base copy, ascending. */
  readonly termStarts: { readonly term: number; readonly index: number }[];
}

/**
 * Extracts the bytes that `Cut.lower` needs from a log entry: its header, and its link to the next entry of the same transaction.
 * Returns undefined unless the entry belongs to a transaction across several slots.
 */
export function linkOf(body: Buffer): Buffer | undefined {
  if (body[0] !== KIND_COMMANDS || !isGrouped(body)) return undefined;
  return Buffer.concat([body.subarray(0, ENTRY_HEADER_BYTES), body.subarray(-GROUP_LINK_BYTES)]);
}

export class Cut {
  /** Whether the restore includes a partial transaction, because a failover had left it in the source table (invariant 2). */
  hasPartialTransaction = false;
  readonly #timeMs: number;
  readonly #slots: readonly SlotLog[];
  readonly #header = new EntryHeader();

  constructor(spans: readonly SlotSpan[], timeMs: number) {
    this.#timeMs = timeMs;
    this.#slots = spans.map(({ base, last }) => ({
      base,
      last,
      read: base,
      dueIndex: base.index,
      endIndex: base.index,
      termStarts: [],
    }));
  }

  /** Checks that the log entry follows the slot's previous one, and decides whether the restore needs it. */
  take(slot: number, body: Buffer): EntryUse {
    const log = this.#slots[slot];
    if (log === undefined || body.length < ENTRY_HEADER_BYTES) return "broken";
    readHeaderOf(body, this.#header);
    const { term, index, nowMs, previousCrc } = this.#header;
    if (this.#header.slot !== slot || index !== log.read.index + 1 || previousCrc !== log.read.crc) return "broken";
    log.read = { term, index, crc: crc32(body, 0, body.length) };
    if (nowMs > this.#timeMs || index !== log.dueIndex + 1) return "skipped";
    log.dueIndex = log.endIndex = index;
    if (log.termStarts.at(-1)?.term !== term) log.termStarts.push({ term, index });
    return "needed";
  }

  /** Returns the first slot whose log was not read up to its expected last position, or -1 if all logs are complete. */
  findIncomplete(): number {
    return this.#slots.findIndex(({ read, last }) => read.index !== last.index || read.crc !== last.crc);
  }

  /**
   * Leaves out a transaction's entry if the transaction is incomplete, by ending the slot's log before it.
   * Returns true if it did.
   * Each entry of a transaction links to the next, in a ring. This call checks only whether that next entry is restored.
   * So after the last `take`, call it with `linkOf` of every needed entry, and repeat until all calls return false.
   */
  lower(link: Buffer): boolean {
    readHeaderOf(link, this.#header);
    const { slot, term, index } = this.#header;
    const log = this.#slots[slot] as SlotLog;
    if (index > log.endIndex) return false;
    const fate = this.#fateOf(readGroupLink(link));
    if (fate === "kept") return false;
    if (fate === "lost" && log.last.term > term) {
      this.hasPartialTransaction = true;
      return false;
    }
    log.endIndex = index - 1;
    return true;
  }

  /** The index of the slot's last entry that is restored. */
  endOf(slot: number): number {
    return (this.#slots[slot] as SlotLog).endIndex;
  }

  /** Returns the position of the slot's last valid entry that was passed to `take`. */
  readOf(slot: number): LogPosition {
    return (this.#slots[slot] as SlotLog).read;
  }

  /** How many entries from before the moment are left out to avoid restoring a partial transaction. */
  get droppedCount(): number {
    return this.#slots.reduce((sum, { dueIndex, endIndex }) => sum + dueIndex - endIndex, 0);
  }

  #fateOf({ slot, term, index }: GroupLink): "kept" | "cut" | "lost" {
    const log = this.#slots[slot];
    if (log === undefined || index > log.dueIndex) return "lost";
    if (index <= log.base.index) return term <= log.base.term ? "kept" : "lost";
    if (log.termStarts.findLast((start) => start.index <= index)?.term !== term) return "lost";
    return index <= log.endIndex ? "kept" : "cut";
  }
}
