/**
 * Carries out one warming order: sends the cached records of some slots to the node that will lead them.
 *
 * Invariants
 * 1. A batch is sent only while the link has nothing else to send, so replication never waits for long.
 * 2. The unanswered batches stay within the window, but one batch may always be in flight.
 * 3. `run` ends by itself, and never rejects because of the receiver or the link. The hand-over then starts colder.
 */

import { assert } from "../../base/assert.ts";
import type { Clock } from "../../base/clock.ts";
import type { Pace } from "../../base/time/pace.ts";
import { weightOf } from "../../meta/tables/table-priority.ts";
import type { BulkShare } from "../../peers/bulk-queue.ts";
import type { CountedSlot, LedRecords } from "../../shard/replica/replica-warming.ts";
import { protocolError } from "../../wire/protocol-error.ts";
import type { WarmAnswer, WarmEnd } from "../../wire/replication/warming.ts";
import type { Channel } from "../channel.ts";
import { WarmSchedule } from "./warm-schedule.ts";

const BATCH_BYTES = 128 * 1024;
/** The records of a late batch are read and sent again this often. */
const MAX_REREADS = 2;
/** How often a busy link is checked for room. */
const POLL_MS = 1;
/** Warming belongs to no table, and has the lowest priority on a link. */
const SHARE: BulkShare = { table: -2, weight: weightOf("Low") };

/** Why a warming has ended. `cancelled` means that the manager withdrew its order, usually because its time was over. */
export type WarmingOutcome = "complete" | "cancelled" | "linkClosed" | WarmEnd;

export interface WarmSenderDeps {
  readonly clock: Clock;
  readonly pace: Pace;
  readonly channel: Channel;
  readonly walk: LedRecords;
  /** Returns a number that no other order or batch of this node has. */
  readonly nextId: () => number;
  /** Returns this order's share of the bytes that the node may have in flight. */
  readonly windowBytes: () => number;
  /** Returns whether clients are short of CPU. */
  readonly measureShortage: () => boolean;
  /** Returns the number of the node's running orders. */
  readonly countOrders: () => number;
  /** The node's counts of records: all that were sent, and those that were late for the last time. */
  readonly totals: { sent: number; late: number };
}

interface Batch {
  readonly slots: readonly CountedSlot[];
  readonly rereadCount: number;
}

export class WarmSender {
  sentCount = 0;
  sentBytes = 0;
  lateCount = 0;
  readonly schedule: WarmSchedule;
  readonly #deps: WarmSenderDeps;
  readonly #order: number;
  readonly #inFlight = new Map<number, Batch>();
  /** The slots that the receiver has called late, in the batches that they were sent in. */
  readonly #late: Batch[] = [];
  #inFlightBytes = 0;
  /** The receiver's window. It is 0 until its first answer. */
  #allowedBytes = 0;
  #pausedUntilMs = Number.NEGATIVE_INFINITY;
  #outcome: WarmingOutcome | undefined;
  #wake: () => void = () => {};

  constructor(deps: WarmSenderDeps) {
    this.#deps = deps;
    this.#order = deps.nextId();
    this.schedule = new WarmSchedule(deps.clock.monotonicMs());
  }

  get channel(): Channel {
    return this.#deps.channel;
  }

  get percent(): number {
    return Math.floor(100 * this.#deps.walk.share);
  }

  async run(): Promise<WarmingOutcome> {
    const { clock, pace, channel, walk, windowBytes } = this.#deps;
    await pace.nextSlice();
    while (this.#outcome === undefined) {
      const hasRecords = !walk.isDone || this.#late.length > 0;
      const isWindowFull = this.#inFlightBytes >= Math.min(this.#allowedBytes, windowBytes());
      const pauseMs = this.#pausedUntilMs - clock.monotonicMs();
      if (this.#inFlight.size > 0 && (isWindowFull || !hasRecords)) await this.#wait();
      else if (!hasRecords) this.end("complete");
      else if (pauseMs >= 1) await this.#wait(pauseMs);
      else if (pace.isOver()) await pace.nextSlice();
      else if (!(channel.hasSpareRoom ?? channel.hasBulkRoom)) await this.#wait(POLL_MS);
      else {
        this.#send(this.#nextBatch());
        // The link writes the batch in a microtask, and has room again only then.
        await undefined;
      }
    }
    return this.#outcome;
  }

  /** Ends the warming, unless it has ended already. */
  end(outcome: WarmingOutcome): void {
    this.#outcome ??= outcome;
    this.#inFlight.clear();
    this.#late.length = 0;
    this.#wake();
  }

  /** Handles the answer to a batch. It ignores the answers to other orders' batches. */
  noteAnswer(id: number, { verdicts, end, windowBytes }: WarmAnswer): void {
    const batch = this.#inFlight.get(id);
    if (batch === undefined) return;
    if (verdicts.length !== batch.slots.length) throw protocolError("a WarmAnswer that does not fit its batch");
    this.#inFlight.delete(id);
    this.#inFlightBytes -= sizeOf(batch);
    this.#allowedBytes = windowBytes;
    for (const [at, slot] of batch.slots.entries()) if (verdicts[at] === "unwanted") this.#deps.walk.leave(slot);
    const late = batch.slots.filter((_, at) => verdicts[at] === "late");
    if (batch.rereadCount === MAX_REREADS) {
      this.lateCount += countOf(late);
      this.#deps.totals.late += countOf(late);
    } else if (late.length > 0) this.#late.push({ slots: late, rereadCount: batch.rereadCount });
    if (end !== undefined) this.end(end);
    this.#wake();
  }

  #nextBatch(): Batch {
    const { walk, channel } = this.#deps;
    const late = this.#late.shift();
    if (late !== undefined)
      return { slots: late.slots.flatMap((slot) => walk.reread(slot)), rereadCount: late.rereadCount + 1 };
    return { slots: walk.next(Math.min(BATCH_BYTES, channel.partBytes ?? BATCH_BYTES)), rereadCount: 0 };
  }

  #send(batch: Batch): void {
    const { channel, nextId, totals } = this.#deps;
    const { slots } = batch;
    if (slots.length === 0) return;
    const [id, message] = [nextId(), { order: this.#order, slots }];
    assert(
      this.#inFlight.size === 0 || this.#inFlightBytes < this.#allowedBytes,
      "a further batch needs room in the window",
    );
    this.#inFlight.set(id, batch);
    this.#inFlightBytes += sizeOf(batch);
    this.sentBytes += sizeOf(batch);
    this.sentCount += countOf(slots);
    totals.sent += countOf(slots);
    this.#schedulePause(sizeOf(batch));
    if (channel.sendBulk === undefined) channel.send("warmRecords", id, message);
    else channel.sendBulk(SHARE, { name: "warmRecords", id, message });
  }

  #schedulePause(sentBytes: number): void {
    const { clock, walk, measureShortage, countOrders } = this.#deps;
    if (!measureShortage()) return;
    const nowMs = clock.monotonicMs();
    const { share, writtenShare } = walk;
    const sizeBytes = sentBytes * countOrders();
    this.#pausedUntilMs = nowMs + this.schedule.pauseMs(nowMs, { share, writtenShare, sizeBytes });
  }

  /** Waits for an answer, for the end, or for `timeoutMs`. */
  async #wait(timeoutMs?: number): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = timeoutMs === undefined ? undefined : this.#deps.clock.after(timeoutMs, resolve);
    this.#wake = resolve;
    await promise;
    timer?.cancel();
  }
}

function sizeOf({ slots }: Batch): number {
  return slots.reduce((sum, { records }) => sum + records.length, 0);
}

function countOf(slots: readonly CountedSlot[]): number {
  return slots.reduce((sum, { count }) => sum + count, 0);
}
