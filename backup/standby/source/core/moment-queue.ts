/**
 * Queues the restorable moments that a standby has not reached yet, and chooses one for the next cut.
 * Each moment is paired with the last log object needed to restore it, normally the first one whose windows include the moment.
 * If a clock went back, a later object can also have entries from before the moment.
 * That object is then used (docs/decisions/0038-archive.md#restores-and-clocks).
 */

import { momentsOf } from "../../../archive/core/chain.ts";
import type { LogHeader } from "../../../archive/objects.ts";
import type { ObjectAdditions } from "./void-ranges.ts";

const CUT_BYTES = 32 * 1024 * 1024;
/** A fixed cost that each log object adds to a cut's size, so that CUT_BYTES also limits a cut to 1,024 objects. */
const OBJECT_BYTES = 32 * 1024;
const MAX_MARKS = 4096;
/**
 * A cut may end in the middle of a log object only if it advances the standby by at least this time.
 * Smaller steps would decompress the same object too often.
 */
const LEAST_STEP_MS = 1000;

/** One entry of the queue: the time span that one log object newly makes restorable. */
interface Mark {
  readonly logKey: string;
  readonly fromMs: number;
  readonly untilMs: number;
  /**
   * `sizeBytes` is the total size of the log objects since the previous Mark.
   * `followsBreak` is true if there is a gap among them.
   */
  readonly sizeBytes: number;
  readonly followsBreak: boolean;
  /** True if a failover has undone some of this log object's last entries. The standby then skips the object's moments. */
  isVoid: boolean;
}

export interface CutMoment {
  readonly logKey: string;
  readonly timeMs: number;
}

export interface Choice extends CutMoment {
  /** True if the standby may advance beyond this moment, and needs another cut to do so. */
  readonly hasMore: boolean;
}

export interface MomentRange {
  /** No moment before `floorMs` is chosen, even if `limitMs` is lower. */
  readonly floorMs: number;
  readonly limitMs: number;
  /** The moment at which the standby is known to be. */
  readonly done: CutMoment | undefined;
}

export function isSameMoment(a: CutMoment, b: CutMoment | undefined): boolean {
  return a.logKey === b?.logKey && a.timeMs === b.timeMs;
}

export class MomentQueue {
  /** The latest restorable time in the log objects passed to `take` so far. */
  coveredMs: number;
  #marks: Mark[] = [];
  #unmarked = { sizeBytes: 0, followsBreak: false };

  constructor(startMs: number) {
    this.coveredMs = startMs - 1;
  }

  get firstKey(): string | undefined {
    return this.#marks[0]?.logKey;
  }

  get isFull(): boolean {
    return this.#marks.length >= MAX_MARKS && this.#marks.filter(({ isVoid }) => !isVoid).length >= MAX_MARKS;
  }

  /**
   * Queues the time span that this log object makes restorable.
   * Nothing is queued if `isBehind` is set, which means that the standby is already past the object's log positions.
   */
  take(logKey: string, header: LogHeader, additions: ObjectAdditions & { readonly isBehind: boolean }): void {
    const unmarked = this.#unmarked;
    unmarked.sizeBytes += header.runs.reduce((sum, { sizeBytes }) => sum + sizeBytes, OBJECT_BYTES);
    unmarked.followsBreak ||= additions.followsBreak;
    const window = header.windows.at(-1);
    // Ignore an object whose window ends before the moments already queued, because it comes from a second archiver that lags.
    // If it has entries that no other object has, a failover has undone them.
    if (window === undefined || window.untilMs < this.coveredMs) return;
    if (header.slots.some(({ sinceMs }) => sinceMs === 0)) return;
    const chainsMs = header.slots.reduce((most, { sinceMs }) => Math.max(most, sinceMs), window.fromMs);
    const fromMs = Math.max(chainsMs, Math.min(additions.firstMs, this.coveredMs + 1));
    const untilMs = Math.max(this.coveredMs, momentsOf(header).at(-1)?.untilMs ?? -1);
    if (fromMs > untilMs) return;
    this.coveredMs = untilMs;
    if (additions.isBehind) return;
    this.#marks.push({ logKey, fromMs, untilMs, ...unmarked, isVoid: false });
    this.#unmarked = { sizeBytes: 0, followsBreak: false };
  }

  /**
   * Chooses the moment of the standby's next cut, normally the latest queued moment between `floorMs` and `limitMs`.
   * An earlier moment is chosen to stop before a gap in the log, or to keep the cut within CUT_BYTES.
   */
  choose({ floorMs, limitMs, done }: MomentRange): Choice | undefined {
    let best: CutMoment | undefined;
    let sizeBytes = 0;
    let isBroken = false;
    for (const mark of this.#marks) {
      sizeBytes += mark.sizeBytes;
      isBroken ||= mark.followsBreak;
      const mayEnter = !mark.isVoid && limitMs >= Math.min(mark.untilMs, floorMs + LEAST_STEP_MS);
      const timeMs = mayEnter ? Math.max(floorMs, Math.min(mark.untilMs, limitMs)) : floorMs;
      if (timeMs < Math.max(mark.fromMs, best?.timeMs ?? 0) || timeMs > mark.untilMs) continue;
      const isEnough = isBroken || sizeBytes > CUT_BYTES;
      if (isEnough && best !== undefined && !isSameMoment(best, done)) return { ...best, hasMore: true };
      best = { logKey: mark.logKey, timeMs };
      isBroken = false;
      if (isSameMoment(best, done)) sizeBytes = 0;
    }
    return best && { ...best, hasMore: false };
  }

  /**
   * Records that a failover has undone this log object's last entries, so that `choose` skips its moments.
   * Returns false if that was already known, or if the object is not queued.
   */
  markVoid(logKey: string): boolean {
    const mark = this.#marks.find((one) => one.logKey === logKey && !one.isVoid);
    if (mark !== undefined) mark.isVoid = true;
    return mark !== undefined;
  }

  remove(logKey: string): void {
    this.#marks = this.#marks.filter((mark) => mark.logKey !== logKey);
  }

  /** Removes the queue's entries before this log object. Call it once the standby has reached a moment in that object. */
  forgetBefore(logKey: string): void {
    const at = this.#marks.findIndex((mark) => mark.logKey === logKey);
    if (at > 0) this.#marks.splice(0, at);
  }
}
