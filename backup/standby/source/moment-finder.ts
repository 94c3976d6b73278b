/**
 * Chooses the moment of a standby's next cut, from the headers of the log objects that it has not applied yet. Each is read once.
 * It looks ten minutes beyond the chosen moment, to avoid applying entries that a failover of the source has since undone.
 */

import { OperatingError } from "../../../node/base/errors.ts";
import { orDamage, SMALL_READS } from "../../archive/documents.ts";
import { type ListedLog, LOG_MARGIN_MS } from "../../archive/log-reader.ts";
import { readAhead } from "../../archive/read-ahead.ts";
import type { StoreCall } from "../../store/object-store.ts";
import type { Standing } from "../ports.ts";
import { earliestTimeOf } from "./archive-end.ts";
import { type Choice, type CutMoment, isSameMoment, MomentQueue, type MomentRange } from "./core/moment-queue.ts";
import { VoidRanges } from "./core/void-ranges.ts";
import type { SourceLog } from "./source-log.ts";

export class MomentFinder {
  /** The finder returns no moment before this time. */
  readonly startMs: number;
  voids: VoidRanges;
  /** The moment at which the standby is known to be, with all its slots. */
  done: CutMoment | undefined;
  readonly #log: SourceLog;
  #positions: Standing["positions"];
  #queue: MomentQueue;
  #unread: ListedLog[] = [];
  /** The time of the last object that was read. */
  #readMs = 0;
  #isAtEnd = false;
  #hasReadAgain = false;

  constructor(log: SourceLog, { positions, timeMs }: Standing) {
    this.startMs = timeMs;
    this.#log = log;
    this.#positions = positions;
    this.voids = new VoidRanges(positions, new Map());
    this.#queue = new MomentQueue(timeMs);
    log.restartAt(timeMs);
  }

  /** The key of the oldest queued log object. It reaches at least the standby's position in every slot. */
  get firstKey(): string | undefined {
    return this.#queue.firstKey;
  }

  /** Whether the standby has reached the latest moment in the log objects listed so far. */
  get isCaughtUp(): boolean {
    return this.#unread.length === 0 && this.#queue.coveredMs <= (this.done?.timeMs ?? this.startMs);
  }

  /** Makes the next `choose` look for new log objects, even if an earlier listing reached the end of the log. */
  beginPoll(): void {
    this.#isAtEnd = false;
  }

  moveTo(moment: CutMoment, positions: Standing["positions"]): void {
    this.done = moment;
    this.#positions = positions;
    this.#queue.forgetBefore(moment.logKey);
    this.voids.forgetBefore(moment.timeMs);
    this.#log.forgetBefore(moment.timeMs);
  }

  /** Chooses the moment of the next cut. Returns undefined if the range has no moment that the standby can go to or stay at. */
  async choose(range: Omit<MomentRange, "done">, call: StoreCall): Promise<Choice | undefined> {
    for (;;) {
      const choice = this.#queue.choose({ ...range, done: this.done });
      const targetMs = choice?.hasMore ? choice.timeMs : Math.max(range.floorMs, range.limitMs);
      if (!this.#hasReadBeyond(targetMs) && (await this.#readMore(call))) continue;
      if (choice === undefined || isSameMoment(choice, this.done)) return choice;
      const { logKey, timeMs } = choice;
      const header = await orDamage(this.#log.cache.header(logKey, call));
      if (header instanceof OperatingError || this.voids.isBehind(header, this.#positions)) this.#queue.remove(logKey);
      else if (timeMs === range.floorMs || !this.voids.hasVoidEntries(header) || !this.#queue.markVoid(logKey))
        return choice;
    }
  }

  #hasReadBeyond(timeMs: number): boolean {
    const { isFull, firstKey, coveredMs } = this.#queue;
    return isFull || (firstKey !== undefined && coveredMs >= timeMs && this.#readMs >= timeMs + LOG_MARGIN_MS);
  }

  /** Reads the next headers. Returns false at the end of the archive. */
  async #readMore(call: StoreCall): Promise<boolean> {
    if (this.#unread.length === 0) {
      if (this.#isAtEnd) return this.#readAgain();
      const { logs, isAtEnd } = await this.#log.listMore(call);
      this.#unread = logs;
      this.#isAtEnd = isAtEnd;
    }
    const read = async (log: ListedLog) => ({ log, header: await this.#log.cache.headerAhead(log, call) });
    for await (const { log, header } of readAhead(this.#unread.slice(0, SMALL_READS), SMALL_READS, read)) {
      this.#unread.shift();
      this.#readMs = earliestTimeOf(log);
      if (header === undefined) continue;
      const additions = this.voids.take(header);
      this.#queue.take(log.key, header, { ...additions, isBehind: this.voids.isBehind(header, this.#positions) });
    }
    return true;
  }

  /**
   * Handles a slot that is ahead of every log object since `startMs`,
   * which means that a failover of the source has undone its position.
   * The headers are read again with that knowledge, at most once. Returns true if the reading was restarted.
   */
  #readAgain(): boolean {
    const slots = this.voids.unreachedSlots;
    if (this.#hasReadAgain || slots.length === 0 || this.#queue.coveredMs < this.startMs) return false;
    this.#hasReadAgain = true;
    this.voids = new VoidRanges(this.#positions, new Map(slots.map((slot) => [slot, this.startMs - 1])));
    this.#queue = new MomentQueue(this.startMs);
    this.#log.restartAt(this.startMs);
    this.#readMs = 0;
    this.#isAtEnd = false;
    return true;
  }
}
