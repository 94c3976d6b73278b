/**
 * Loads old log into the window for the readers that wait for it (docs/decisions/0020-peer-links.md#reading-old-log).
 * A reader is anything that reads many slots, such as one follower, an archiver or this node's replay. It has a cursor in each.
 *
 * Invariants
 * 1. Readers never wait for each other, except for their turn at the disk.
 * 2. Every wait ends: with the bytes, with a failed load, with the deletion of the segment, or with `stop`.
 * 3. A slot whose reader has reached the in-memory tail has no cursor. Without cursors, the loader frees its memory and its timer.
 */

import { assert } from "../base/assert.ts";
import { type Clock, nextTurn, type Timer } from "../base/clock.ts";
import type { WorkingMemory } from "../resp/working-memory.ts";
import { planConvoys } from "./convoys.ts";
import type { FileSystem } from "./file-system.ts";
import type { LogIndex, Segment, SlotLog } from "./log-index.ts";
import { LogWindow, type Piece } from "./log-window.ts";
import { chooseExtents, ReadCursor, type ReadStop, type WhenAhead } from "./read-cursor.ts";

/** No load begins while this many reads are in flight. */
const MAX_READS = 8;
/** If a record was loaded this often, and evicted each time before its reader got to it, the reader uses a blocking read. */
const MAX_LOADS = 4;
/** The length of a long load, and the lead of a convoy's front. It shrinks with the number of readers that share the window. */
const STRIDE = { leastBytes: 256 * 1024, mostBytes: 2 * 1024 * 1024 };
/**
 * The rate for a reader's paced convoys together. They may also read twice what the log grows by, so that they always catch up.
 * A short read is charged as `leastBytes`, which takes a gp3 volume as long to read.
 */
const PACE = { bytesPerMs: 16 * 1024, burstBytes: 4 * 1024 * 1024, leastBytes: 42 * 1024 };
/** How often the loader checks its cursors while some wait, and while none does. */
const WAITING_POLL_MS = 50;
const IDLE_POLL_MS = 1000;
/**
 * How long woken readers may run before other work gets the thread. A slice lasts as long as that other work last took, within
 * these bounds, so that readers keep up with a busy node.
 */
const SLICE = { leastMs: 2, mostMs: 10 };
/** A reader that has neither moved nor waited for this long is forgotten. */
const FORGET_MS = 10_000;

export interface LogLoaderDeps {
  readonly files: FileSystem;
  readonly memory: WorkingMemory;
  readonly clock: Clock;
  readonly index: LogIndex;
  /** The bytes that the node has logged since its start. */
  readonly writtenBytes: () => number;
}

interface Reader {
  readonly cursors: Map<SlotLog, ReadCursor>;
  /** The paced convoys have been granted the bytes up to this value of `#paceBytes()`. */
  pacedBytes: number;
}

export class LogLoader {
  readonly window: LogWindow;
  isStopped = false;
  readonly #deps: LogLoaderDeps;
  /** The reader that has gone longest without a load is first. */
  readonly #readers = new Map<object, Reader>();
  /** The cursors whose waits have ended, until their readers have run. */
  readonly #woken = new Set<ReadCursor>();
  #isPlanDue = false;
  #timer: { readonly timer: Timer; readonly delayMs: number } | undefined;

  constructor(deps: LogLoaderDeps) {
    this.#deps = deps;
    this.window = new LogWindow({ ...deps, onSettled: (piece) => this.#onSettled(piece) });
  }

  find(reader: object, log: SlotLog): ReadCursor | undefined {
    return this.#readers.size === 0 ? undefined : this.#readers.get(reader)?.cursors.get(log);
  }

  /** Records where a read has stopped. If the record there is not in memory, the cursor's `loaded` says when to read again. */
  move(reader: object, log: SlotLog, { stop, whenAhead }: { stop: ReadStop; whenAhead: WhenAhead }): ReadCursor {
    assert(!this.isStopped, "no wait begins after `stop`, because nothing would end it");
    const { cursors } = this.#readers.getOrInsertComputed(reader, () => ({
      cursors: new Map(),
      pacedBytes: Number.NEGATIVE_INFINITY,
    }));
    const before = cursors.get(log)?.stop;
    const cursor = cursors.getOrInsertComputed(log, () => new ReadCursor(log, stop));
    const isSameRange = before?.range === stop.range;
    if (!isSameRange || before.offset !== stop.offset) {
      cursor.movedMs = this.#deps.clock.monotonicMs();
      cursor.loadCount = 0;
    }
    cursor.stop = stop;
    cursor.whenAhead = whenAhead;
    cursor.isWaiting = stop.isMissing;
    cursor.mustBlock = false;
    if (!stop.isMissing) cursor.notify();
    // A plan sorts all cursors, so a short step does not cause one.
    const isShortStep = isSameRange && strideOf(before.offset) === strideOf(stop.offset);
    if (cursor.isWaiting || !isShortStep) this.#requestPlan();
    return cursor;
  }

  /** Removes the reader's cursor in a slot, and ends its wait. */
  forget(reader: object, log: SlotLog): void {
    if (this.#remove(reader, log)) this.#requestPlan();
  }

  /** Ends all waits. Later reads block. */
  stop(): void {
    this.isStopped = true;
    this.#timer?.timer.cancel();
    for (const [reader, { cursors }] of this.#readers) for (const log of cursors.keys()) this.#remove(reader, log);
    this.window.clear();
  }

  #remove(reader: object, log: SlotLog): boolean {
    const cursors = this.#readers.get(reader)?.cursors;
    cursors?.get(log)?.notify();
    if (!cursors?.delete(log)) return false;
    if (cursors.size === 0) this.#readers.delete(reader);
    return true;
  }

  #onSettled(piece: Piece): void {
    for (const { cursors } of this.#readers.values()) {
      for (const cursor of cursors.values()) {
        const { record } = cursor;
        if (!cursor.isWaiting || record.segment !== piece.segment) continue;
        if (record.end <= piece.start || record.start >= piece.end) continue;
        if (!piece.isLoaded || this.window.stateOf(record) === "loaded") this.#wake(cursor, !piece.isLoaded);
      }
    }
    this.#requestPlan();
  }

  #wake(cursor: ReadCursor, mustBlock: boolean): void {
    cursor.isWaiting = false;
    cursor.mustBlock = mustBlock;
    cursor.movedMs = this.#deps.clock.monotonicMs();
    const isNotifying = this.#woken.size > 0;
    this.#woken.add(cursor);
    if (!isNotifying) void this.#notifyInSlices();
  }

  /** One load wakes many slots, which together would keep the thread for tens of milliseconds. */
  async #notifyInSlices(): Promise<void> {
    const { clock } = this.#deps;
    let untilMs = clock.monotonicMs() + SLICE.leastMs;
    for (const cursor of this.#woken) {
      const pausedMs = clock.monotonicMs();
      if (pausedMs >= untilMs) {
        await nextTurn();
        const nowMs = clock.monotonicMs();
        untilMs = nowMs + Math.min(SLICE.mostMs, Math.max(SLICE.leastMs, nowMs - pausedMs));
      }
      // The reader runs during the await. Its cursor can be woken again meanwhile, and must then be notified again.
      while (cursor.hasListener && !cursor.isWaiting) {
        cursor.notify();
        await Promise.resolve();
      }
      this.#woken.delete(cursor);
    }
  }

  /** Plans in a microtask, so that one plan covers all slots that have asked or were woken together. */
  #requestPlan(): void {
    if (this.#isPlanDue) return;
    this.#isPlanDue = true;
    queueMicrotask(() => {
      this.#isPlanDue = false;
      if (!this.isStopped) this.#plan();
    });
  }

  #plan(): void {
    const nowMs = this.#deps.clock.monotonicMs();
    const starts = findStarts(this.#deps.index.segments);
    this.#placeCursors(starts, nowMs);
    const shareBytes = Math.floor(this.window.limitBytes / (2 * this.#readers.size));
    const strideBytes = Math.max(STRIDE.leastBytes, Math.min(STRIDE.mostBytes, shareBytes));
    const plans = [...this.#readers].map(([key, reader]) => {
      assert(reader.cursors.size > 0, "a reader without cursors is removed, so that the loader can become idle");
      const all = [...reader.cursors.values()].sort((a, b) => a.position - b.position);
      return { key, reader, all, ...planConvoys(all, { nowMs, leadBytes: strideBytes }) };
    });
    const rears = plans.flatMap((plan) => plan.rears);
    const isNeeded = ({ segment, start, end }: Piece): boolean => {
      const base = starts.get(segment);
      return base !== undefined && rears.some((rear) => rear < base + end && base + start < rear + 2 * strideBytes);
    };
    for (const { key, reader, all, due, paced, stalled } of plans) {
      const load = (cursor: ReadCursor): number => {
        if (!this.#needsLoad(cursor) || this.window.loadingCount >= MAX_READS) return 0;
        if (cursor.loadCount++ >= MAX_LOADS) {
          this.#wake(cursor, true);
          return 0;
        }
        this.#readers.delete(key);
        this.#readers.set(key, reader);
        const sizes = chooseExtents(cursor, all, strideBytes).map((extent) => this.window.load(extent, isNeeded));
        return sizes.reduce((sum, sizeBytes) => sum + (sizeBytes && Math.max(sizeBytes, PACE.leastBytes)), 0);
      };
      for (const cursor of all) if (cursor.whenAhead === "overtake") load(cursor);
      const paceBytes = this.#paceBytes(nowMs);
      reader.pacedBytes = Math.max(reader.pacedBytes, paceBytes - PACE.burstBytes);
      for (const cursor of due) load(cursor);
      for (const cursor of paced) if (reader.pacedBytes < paceBytes) reader.pacedBytes += load(cursor);
      for (const { log } of stalled) this.#remove(key, log);
      for (const cursor of all) {
        if (cursor.whenAhead === "poll" && this.window.stateOf(cursor.record) !== "loading") cursor.notify();
      }
    }
    this.#poll(plans.some(({ all }) => all.some(({ isWaiting }) => isWaiting)) ? WAITING_POLL_MS : IDLE_POLL_MS);
  }

  /** Updates each cursor's `position`. Removes the cursors in deleted segments, and the readers that have gone. */
  #placeCursors(starts: ReadonlyMap<Segment, number>, nowMs: number): void {
    for (const [reader, { cursors }] of this.#readers) {
      const isGone = cursors.values().every(({ isWaiting, movedMs }) => !isWaiting && nowMs - movedMs >= FORGET_MS);
      for (const cursor of cursors.values()) {
        const start = starts.get(cursor.stop.range.segment);
        if (start === undefined || isGone) this.#remove(reader, cursor.log);
        else cursor.position = start + cursor.stop.offset;
      }
    }
  }

  #needsLoad(cursor: ReadCursor): boolean {
    return cursor.isWaiting && this.window.stateOf(cursor.record) === "missing";
  }

  #paceBytes(nowMs: number): number {
    return PACE.bytesPerMs * nowMs + 2 * this.#deps.writtenBytes();
  }

  #poll(delayMs: number): void {
    if (this.#timer !== undefined && this.#timer.delayMs <= delayMs) return;
    this.#timer?.timer.cancel();
    const timer = this.#deps.clock.after(delayMs, () => {
      this.#timer = undefined;
      if (this.#readers.size > 0) this.#plan();
      else this.window.clear();
    });
    this.#timer = { timer, delayMs };
  }
}

function strideOf(offset: number): number {
  return Math.floor(offset / STRIDE.leastBytes);
}

/** Returns the offset of each segment in the whole log. */
function findStarts(segments: readonly Segment[]): Map<Segment, number> {
  const starts = new Map<Segment, number>();
  let start = 0;
  for (const segment of segments) {
    starts.set(segment, start);
    start += segment.sizeBytes;
  }
  return starts;
}
