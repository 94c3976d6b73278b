/**
 * Sizes the flow-control window of one link from the acknowledged rate and the least round trip. Pure.
 *
 * The sender writes Marks between its messages, and the peer answers each Mark as soon as it reads it. The bytes that were in
 * flight before a Mark, divided by the Mark's round trip, give the link's rate. The window holds as many bytes as that rate
 * delivers in a short time. So it grows on a long link, and shrinks on a narrow one, also if other links have made it narrow.
 *
 * A round trip that includes a queue would enlarge the window, and so the queue. The least round trip therefore rises only by a
 * probe: a Mark that is sent while this link has no unanswered Mark. If the node's other links are busy, the probe may wait
 * behind their bytes. It then counts only up to the last probe that some link has sent while the node was quiet.
 *
 * Invariants
 * 1. `sizeBytes` stays between MIN_WINDOW_BYTES and MAX_WINDOW_BYTES.
 * 2. While the window is full, a Mark is unanswered or due. So the window always opens again.
 * 3. Small messages count towards the rate, but do not fill the window, so they cannot starve large and bulk messages.
 */

import { assert } from "../../base/assert.ts";
import { PART_BYTES } from "../../wire/frame.ts";

/** The window of a new link, and of a fast link with a short round trip. A link with a smaller window is called narrow. */
export const BASE_WINDOW_BYTES = PART_BYTES;
/** The smallest window, and the smallest part. A receiver accepts the longest message in parts of this size (wire/frame.ts). */
export const MIN_WINDOW_BYTES = 16 * 1024;
/** Linux's default limit for a socket's send buffer. A larger window would not be faster. */
export const MAX_WINDOW_BYTES = 4 * 1024 * 1024;
/**
 * How many bytes of short log messages may be in flight on a link that is not narrow. It exceeds the base window, so that entries
 * still leave before their replies while the peer pauses for a moment.
 */
const PROMPT_BYTES = 1024 * 1024;
/** A narrow link's window holds the bytes of this time. A heartbeat waits about as long behind them. */
const NARROW_FLIGHT_MS = 80;
/**
 * A long link's window holds the bytes of three round trips, so that it grows faster than TCP's.
 * The two extra round trips are spent in a queue, so together they are limited to this time.
 */
const MAX_QUEUE_MS = 120;
/** Below this round trip, the base window carries over 80 MB/s. A larger one would only delay small messages at a busy peer. */
const LONG_TRIP_MS = 3;
/**
 * A busy link lets its window run empty once in this time, so that it can send a probe. All links of a node do so at the same
 * moment, because they may share one queue in the network.
 */
const EPOCH_MS = 2000;
/** The least time between two probes. */
const PROBE_EVERY_MS = 100;
/** A node is quiet while it has at most this much in flight, which takes 50 ms at 10 Mbit/s. */
const QUIET_BYTES = 64 * 1024;
/** Below the clock's resolution, a round trip counts as this long. */
const LEAST_TRIP_MS = 0.01;
/** The most unanswered Marks. Only a peer that answers none reaches this limit. */
const MAX_MARKS = 1024;

/** What a node's links have in flight together. They share the node's bandwidth, and the kernel holds those bytes in its memory. */
export class SharedWindows {
  /** The large and bulk bytes before unanswered Marks, and the part of them that exceeds the links' base windows. */
  markedBytes = 0;
  borrowedBytes = 0;
  /** The round trip of the last probe that was sent while the node was quiet. */
  quietTripMs = 0;
  readonly #limitBytes: () => number;

  /** @param limitBytes returns the limit for `borrowedBytes`. */
  constructor(limitBytes: () => number = () => Number.POSITIVE_INFINITY) {
    this.#limitBytes = limitBytes;
  }

  get hasRoom(): boolean {
    return this.borrowedBytes < this.#limitBytes();
  }
}

interface Mark {
  readonly sentMs: number;
  /** The bytes of all messages since the previous Mark, and those of them that fill the window. */
  readonly sizeBytes: number;
  readonly heldBytes: number;
  /** The unacknowledged bytes of all messages when the Mark was sent. */
  readonly flightBytes: number;
  readonly kind: "data" | "probe" | "quietProbe";
}

/** When an answer arrived, and how many bytes the link had then had acknowledged in all. */
interface Answer {
  readonly atMs: number;
  readonly totalBytes: number;
}

export class LinkWindow {
  sizeBytes = BASE_WINDOW_BYTES;
  readonly #shared: SharedWindows;
  readonly #marks: Mark[] = [];
  /** The answers of the last round trip, and the one before them. */
  readonly #answers: Answer[] = [];
  /** The least round trips since the last probe, and since the handshake or the last probe of a quiet node. */
  #recentTripMs = Number.POSITIVE_INFINITY;
  #provenTripMs = Number.POSITIVE_INFINITY;
  /** The unacknowledged bytes of all messages, and those of them that no Mark follows yet. */
  #flightBytes = 0;
  #unmarkedBytes = 0;
  /** The bytes that fill the window: those that no Mark follows yet, and those before unanswered Marks. */
  #unmarkedHeldBytes = 0;
  #markedBytes = 0;
  #probedMs = Number.NEGATIVE_INFINITY;
  #answeredMs = Number.NEGATIVE_INFINITY;
  /** The last epoch in which the window has run empty. */
  #emptiedEpoch = 0;

  constructor(shared: SharedWindows) {
    this.#shared = shared;
  }

  get isNarrow(): boolean {
    return this.sizeBytes < BASE_WINDOW_BYTES;
  }

  /** The size of the next part of a large or bulk message. */
  get partBytes(): number {
    return this.isNarrow ? Math.max(MIN_WINDOW_BYTES, Math.floor(this.sizeBytes / 4)) : PART_BYTES;
  }

  /** Whether a short log message may be "prompt": written with the small messages, instead of waiting in the bulk queue. */
  get admitsPrompt(): boolean {
    return this.#heldBytes < (this.isNarrow ? this.sizeBytes : PROMPT_BYTES);
  }

  /** Whether parts wait until the window has run empty, as it must once in each epoch. */
  isEmptying(nowMs: number): boolean {
    return this.#markedBytes > 0 && this.#emptiedEpoch !== epochOf(nowMs);
  }

  /** Whether a part of a large or bulk message may be written now. */
  admitsPart(nowMs: number): boolean {
    const isFull = this.#heldBytes >= this.sizeBytes;
    assert(!isFull || this.#marks.length > 0 || this.isMarkDue(), "a full window has a Mark unanswered or due");
    if (isFull || this.isEmptying(nowMs)) return false;
    return this.#heldBytes < BASE_WINDOW_BYTES || this.#shared.hasRoom;
  }

  /** Whether a Mark should follow the messages that were written so far and `moreBytes` further ones. */
  isMarkDue(moreBytes = 0): boolean {
    return this.#unmarkedBytes + moreBytes >= this.partBytes / 2 && this.#marks.length < MAX_MARKS;
  }

  /** Records a round trip of the handshake. */
  noteHandshake(tripMs: number): void {
    this.#provenTripMs = Math.min(this.#provenTripMs, tripMs);
  }

  /** Call it before writing messages that a Mark will follow. Returns true if the caller must first write a Mark as a probe. */
  startProbe(nowMs: number): boolean {
    if (this.#markedBytes === 0) this.#emptiedEpoch = epochOf(nowMs);
    if (this.#marks.length > 0 || nowMs - this.#probedMs < PROBE_EVERY_MS) return false;
    // The link may have become narrow while it was idle.
    if (nowMs - this.#answeredMs > EPOCH_MS) this.sizeBytes = Math.min(this.sizeBytes, BASE_WINDOW_BYTES);
    this.#probedMs = nowMs;
    const kind = this.#shared.markedBytes <= QUIET_BYTES ? "quietProbe" : "probe";
    this.#marks.push({ sentMs: nowMs, sizeBytes: 0, heldBytes: 0, flightBytes: 0, kind });
    return true;
  }

  /** Records written messages. `heldBytes` of their `sizeBytes` are large or bulk. */
  noteWritten(sizeBytes: number, heldBytes: number): void {
    this.#flightBytes += sizeBytes;
    this.#unmarkedBytes += sizeBytes;
    this.#unmarkedHeldBytes += heldBytes;
  }

  /** Records a Mark that follows all written messages. Returns their bytes since the previous Mark. */
  noteMark(nowMs: number): number {
    const sizeBytes = this.#unmarkedBytes;
    const heldBytes = this.#unmarkedHeldBytes;
    this.#marks.push({ sentMs: nowMs, sizeBytes, heldBytes, flightBytes: this.#flightBytes, kind: "data" });
    this.#unmarkedBytes = 0;
    this.#unmarkedHeldBytes = 0;
    this.#addMarked(heldBytes);
    return sizeBytes;
  }

  /** Records the answer to the oldest unanswered Mark. Returns the bytes that it acknowledges, 0 for a surplus answer. */
  noteAnswer(nowMs: number): number {
    const mark = this.#marks.shift();
    if (mark === undefined) return 0;
    const tripMs = Math.max(LEAST_TRIP_MS, nowMs - mark.sentMs);
    this.#answeredMs = nowMs;
    this.#recentTripMs = mark.kind === "data" ? Math.min(this.#recentTripMs, tripMs) : tripMs;
    this.#provenTripMs = mark.kind === "quietProbe" ? tripMs : Math.min(this.#provenTripMs, tripMs);
    if (mark.kind === "quietProbe") this.#shared.quietTripMs = tripMs;
    const recentBytesPerMs = this.#measureRecentRate(nowMs, mark.sizeBytes);
    if (mark.kind !== "data") return 0;
    this.#flightBytes -= mark.sizeBytes;
    this.#addMarked(-mark.heldBytes);
    this.#resize(Math.max(mark.flightBytes / tripMs, recentBytesPerMs), tripMs);
    return mark.sizeBytes;
  }

  /** Removes the link from the node's totals. Call it when the link has closed. */
  close(): void {
    this.#marks.length = 0;
    this.#addMarked(-this.#markedBytes);
  }

  get #leastTripMs(): number {
    return Math.min(this.#recentTripMs, Math.max(this.#provenTripMs, this.#shared.quietTripMs));
  }

  get #heldBytes(): number {
    return this.#markedBytes + this.#unmarkedHeldBytes;
  }

  /**
   * Returns the rate of about the last round trip of a long link. While TCP is still doubling its own window, a Mark's whole wait
   * shows a far lower rate. Returns 0 on a narrow link, where so short a time would miss the turns of other links.
   */
  #measureRecentRate(nowMs: number, sizeBytes: number): number {
    const answers = this.#answers;
    const fromMs = nowMs - this.#leastTripMs;
    const totalBytes = (answers.at(-1)?.totalBytes ?? 0) + sizeBytes;
    answers.push({ atMs: nowMs, totalBytes });
    while (answers.length > MAX_MARKS || (answers.length > 2 && (answers[1] as Answer).atMs <= fromMs)) answers.shift();
    const first = answers[0] as Answer;
    if (this.isNarrow || this.#leastTripMs < LONG_TRIP_MS || first.atMs > fromMs) return 0;
    return (totalBytes - first.totalBytes) / (nowMs - first.atMs);
  }

  #resize(bytesPerMs: number, tripMs: number): void {
    const longMs = this.#leastTripMs + Math.min(2 * this.#leastTripMs, MAX_QUEUE_MS);
    const longBytes = this.#leastTripMs < LONG_TRIP_MS ? 0 : bytesPerMs * longMs;
    const wantedBytes = Math.max(Math.min(BASE_WINDOW_BYTES, bytesPerMs * NARROW_FLIGHT_MS), longBytes);
    // A low rate with a prompt answer shows only that the sender had little to send.
    // A late answer at most halves the window, because the peer may only have paused.
    const halfBytes = Math.max(tripMs > NARROW_FLIGHT_MS ? MIN_WINDOW_BYTES : BASE_WINDOW_BYTES, this.sizeBytes / 2);
    const leastBytes = tripMs > longMs ? Math.min(this.sizeBytes, halfBytes) : this.sizeBytes;
    this.sizeBytes = Math.floor(Math.min(MAX_WINDOW_BYTES, Math.max(leastBytes, wantedBytes)));
    assert(
      this.sizeBytes >= MIN_WINDOW_BYTES && this.sizeBytes <= MAX_WINDOW_BYTES,
      "the window stays within its limits",
    );
  }

  #addMarked(changeBytes: number): void {
    const borrowedBytes = Math.max(0, this.#markedBytes - BASE_WINDOW_BYTES);
    this.#markedBytes += changeBytes;
    this.#shared.markedBytes += changeBytes;
    this.#shared.borrowedBytes += Math.max(0, this.#markedBytes - BASE_WINDOW_BYTES) - borrowedBytes;
  }
}

function epochOf(nowMs: number): number {
  return Math.floor(nowMs / EPOCH_MS);
}
