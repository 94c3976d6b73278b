/**
 * The archiver's state for one table: how far each slot is archived, the fetched entries that await upload, and the windows.
 *
 * Invariants
 * 1. The last window can grow only while every slot has a base copy and an unbroken log after it.
 *    It ends at the time of the slot that is furthest behind.
 * 2. A window grows only in `seal`, which builds a log object. So the first object whose window includes a moment also has the
 *    log positions needed to restore that moment.
 */

import { crc32 } from "../../../node/base/bytes/crc32.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { ENTRY_HEADER_BYTES, EntryHeader, readHeader, viewOf } from "../../../node/binlog/entry.ts";
import type { RestorableWindow } from "../../../node/meta/api/backup-api.ts";
import type { SlotAnswer } from "../../../node/wire/replication/archive.ts";
import type { LogPosition } from "../../../node/wire/replication/binlog-sync.ts";
import { type Spans, subtract, unite } from "../../archive/core/spans.ts";
import { ENTRY_PREFIX_BYTES, type LogHeader, type LogRun, type SlotCheckpoint } from "../../archive/objects.ts";
import { SlotChain } from "./slot-chain.ts";

const NO_CHAIN: SlotCheckpoint = new SlotChain({ term: 0, index: 0, crc: 0 }).checkpoint;

interface PendingRun {
  run: LogRun;
  readonly pieces: Buffer[];
}

export interface SealedLog {
  readonly timeMs: number;
  readonly header: LogHeader;
  readonly body: readonly Buffer[];
  readonly sizeBytes: number;
  /**
   * The time span that can be restored from this log object's positions.
   * Undefined if there is none, as before the first base copy.
   */
  readonly window: RestorableWindow | undefined;
}

export class TableLog {
  /** How far each slot's log is archived. An element is undefined until the archive or the slot's leader has supplied a position. */
  readonly chains: (SlotChain | undefined)[];
  /** The size of the fetched entries that are not packed into a log object yet. */
  pendingBytes = 0;
  /** The size of the entries archived since the newest round of base copies began. See LogHeader. */
  logBytes = 0;
  /** The latest time of any fetched entry. */
  lastEntryMs = 0;
  /** The time of the newest log object. */
  sealedMs = 0;
  /** The retention's cut-off time. In new log objects, no window begins before it. */
  horizonMs = 0;
  #windows: readonly RestorableWindow[] = [];
  /** Whether the last window may still grow. */
  #isOpen = false;
  #runs: PendingRun[] = [];
  readonly #lastRuns = new Map<number, PendingRun>();

  constructor(slotCount: number) {
    this.chains = Array.from({ length: slotCount }, () => undefined);
  }

  /**
   * Restores the state that an earlier archiver process left in the archive.
   * @param headers the headers of the newest log objects, newest first.
   */
  resume(headers: readonly LogHeader[], sealedMs: number): void {
    this.sealedMs = sealedMs;
    const [newest, ...older] = headers;
    if (newest === undefined) return;
    for (const [slot, checkpoint] of newest.slots.entries()) {
      const earlier = older.flatMap(({ slots }) => slots[slot] ?? []);
      if (checkpoint.sinceMs > 0) this.chains[slot] = SlotChain.resume(checkpoint, earlier);
    }
    this.#windows = newest.windows;
    this.logBytes = newest.logBytes;
    const sinceMs = this.#sinceMs();
    this.#isOpen = sinceMs !== undefined && sinceMs <= (newest.windows.at(-1)?.untilMs ?? 0);
  }

  /**
   * Restarts archiving the slot at the position `start`, which leaves a gap in its log.
   * The current window ends here. A new one begins once the slot has a new base copy.
   */
  restart(slot: number, start: LogPosition): void {
    this.chains[slot] = new SlotChain(start);
    this.#isOpen = false;
  }

  /**
   * Adds the log entries that a node has sent for a slot.
   * If they follow an earlier position than the last fetched one, as after a failover, the slot's chain is rewound first.
   * @throws OperatingError `BadEntries` if the entries do not follow the position `from`.
   */
  append(slot: number, { state, from, nowMs, entries }: SlotAnswer): void {
    const chain = this.chains[slot] as SlotChain;
    if (from.index !== chain.position.index) chain.rewind(from);
    if (chain.sinceMs === 0) this.#isOpen = false;
    for (let start = 0; start < entries.length;) {
      const { term } = headerOf(entries[start] as Buffer);
      const isLater = (entry: Buffer) => headerOf(entry).term > term;
      const end = isLater(entries.at(-1) as Buffer) ? entries.findIndex(isLater) : entries.length;
      this.#addRun(slot, entries.slice(start, end));
      start = end;
    }
    chain.nowMs = Math.max(chain.nowMs, nowMs);
    if (state !== "all") return;
    chain.timeMs = Math.max(chain.timeMs, nowMs - 1);
    chain.caughtUpCount++;
  }

  /** The windows of the last log object, with any later changes by `reviseWindows`. */
  get windows(): Spans {
    return this.#windows;
  }

  /**
   * Removes the time spans `lost` from the windows, and adds `regained`. The next log object stores the result.
   * If `lost` includes the newest moment, the caller must also call `restart` for every slot.
   */
  reviseWindows({ lost, regained }: { readonly lost: Spans; readonly regained: Spans }): void {
    this.#windows = unite(subtract(this.#windows, lost), regained);
  }

  /** The time span that could be restored if the fetched entries were stored now. Undefined if there is none yet. */
  get window(): RestorableWindow | undefined {
    const fromMs = this.#sinceMs();
    const untilMs = this.least((chain) => chain.timeMs);
    return fromMs === undefined || untilMs < fromMs ? undefined : { fromMs, untilMs };
  }

  /** Returns the lowest value among all slots, or 0 if any slot has no chain. */
  least(read: (chain: SlotChain) => number): number {
    let least = Number.POSITIVE_INFINITY;
    for (const chain of this.chains) least = Math.min(least, chain === undefined ? 0 : read(chain));
    return least;
  }

  /** The highest value among the slots that have a chain. */
  most(read: (chain: SlotChain) => number): number {
    let most = 0;
    for (const chain of this.chains) if (chain !== undefined) most = Math.max(most, read(chain));
    return most;
  }

  /** Builds the next log object from the pending entries. The caller must store the objects in order. */
  seal(): SealedLog {
    const { window } = this;
    if (window !== undefined) this.#extendWindows(window);
    const { horizonMs } = this;
    this.#windows = this.#windows
      .filter(({ untilMs }) => untilMs >= horizonMs)
      .map(({ fromMs, untilMs }) => ({ fromMs: Math.max(fromMs, horizonMs), untilMs }));
    if (this.#windows.length === 0) this.#isOpen = false;
    const newestMs = this.most((chain) => Math.max(chain.nowMs, chain.timeMs));
    this.sealedMs = Math.max(this.sealedMs + 1, newestMs);
    const slots = this.chains.map((chain) => chain?.checkpoint ?? NO_CHAIN);
    const header = { windows: this.#windows, logBytes: this.logBytes, slots, runs: this.#runs.map(({ run }) => run) };
    const body = this.#runs.flatMap(({ pieces }) => pieces);
    const sealed = { timeMs: this.sealedMs, header, body, sizeBytes: this.pendingBytes, window };
    this.#runs = [];
    this.#lastRuns.clear();
    this.pendingBytes = 0;
    return sealed;
  }

  #extendWindows(window: RestorableWindow): void {
    const last = this.#windows.at(-1);
    if (this.#isOpen && last !== undefined) {
      this.#windows = this.#windows.with(-1, { ...last, untilMs: Math.max(last.untilMs, window.untilMs) });
      return;
    }
    // Start the new window after the end of the previous one. The two could otherwise overlap, because the nodes' clocks differ.
    const fromMs = Math.max(window.fromMs, (last?.untilMs ?? -1) + 1);
    if (fromMs > window.untilMs) return;
    this.#windows = [...this.#windows, { ...window, fromMs }];
    this.#isOpen = true;
  }

  #sinceMs(): number | undefined {
    return this.least((chain) => chain.sinceMs) === 0 ? undefined : this.most((chain) => chain.sinceMs);
  }

  #addRun(slot: number, entries: readonly Buffer[]): void {
    const chain = this.chains[slot] as SlotChain;
    const previous = chain.position;
    const lastEntry = entries.at(-1) as Buffer;
    const first = headerOf(entries[0] as Buffer);
    const { term, index, nowMs: lastMs } = headerOf(lastEntry);
    if (first.slot !== slot || first.previousCrc !== previous.crc || index !== previous.index + entries.length) {
      throw new OperatingError("BadEntries", `a node sent entries that do not continue the log of slot ${slot}`);
    }
    const last = { term, index, crc: crc32(lastEntry, 0, lastEntry.length) };
    const piece = joinEntries(entries);
    const pending = this.#lastRuns.get(slot);
    if (pending?.run.last === previous && previous.term === term) {
      pending.run = { ...pending.run, last, lastMs, sizeBytes: pending.run.sizeBytes + piece.length };
      pending.pieces.push(piece);
    } else {
      const run = { slot, previous, last, firstMs: first.nowMs, lastMs, sizeBytes: piece.length };
      const added = { run, pieces: [piece] };
      this.#runs.push(added);
      this.#lastRuns.set(slot, added);
    }
    this.pendingBytes += piece.length;
    this.logBytes += piece.length;
    this.lastEntryMs = Math.max(this.lastEntryMs, lastMs);
    chain.advance(last);
    // The chain is complete only up to the previous millisecond, because more entries with the time `lastMs` may follow.
    chain.timeMs = Math.max(chain.timeMs, lastMs - 1);
  }
}

function headerOf(entry: Buffer): EntryHeader {
  if (entry.length < ENTRY_HEADER_BYTES) throw new OperatingError("BadEntries", "a node sent a truncated log entry");
  const header = new EntryHeader();
  readHeader(viewOf(entry), 0, header);
  return header;
}

/** Copies the entries into one buffer, so that their network frames can be garbage-collected. */
function joinEntries(entries: readonly Buffer[]): Buffer {
  const joined = Buffer.allocUnsafe(entries.reduce((sum, entry) => sum + ENTRY_PREFIX_BYTES + entry.length, 0));
  let at = 0;
  for (const entry of entries) {
    at = joined.writeUInt32BE(entry.length, at);
    joined.set(entry, at);
    at += entry.length;
  }
  return joined;
}
