/**
 * Limits how many calls of one lane may be in flight, so that their requests and replies take bounded memory.
 *
 * The size of a reply is estimated from the lane's earlier replies. The estimate jumps up to any larger reply, and falls slowly
 * after smaller ones. If the estimate was far too low, the leader hands back the lane's remaining calls (peer-lanes.ts).
 * On a long link, the limits for requests grow with the link's own window.
 */

import { BASE_WINDOW_BYTES } from "../../peers/core/link-window.ts";
import { PART_BYTES } from "../../wire/frame.ts";
import { isBlocking, LARGE_BYTES, type SlotCall } from "../slot-call.ts";

/** The limit for the estimated total size of a lane's outstanding replies. */
export const REPLY_WINDOW_BYTES = 4 * 1024 * 1024;
/** The limit for the total weight of a lane's requests in flight. Small commands of other clients queue behind them on the link. */
const REQUEST_WINDOW_BYTES = 1024 * 1024;
const MAX_IN_FLIGHT = 1024;
/** The most by which a long link multiplies `REQUEST_WINDOW_BYTES` and `MAX_IN_FLIGHT`. */
const MAX_SCALE = 4;
/** The initial estimate of a reply's size. It allows 16 calls in flight until the first replies arrive. */
const FIRST_EXPECTED_BYTES = 256 * 1024;
/**
 * How fast the estimated reply size falls. A smaller reply lowers the estimate by this fraction of the difference.
 * From the initial estimate, it takes 32 small replies until `MAX_IN_FLIGHT` calls may be in flight.
 */
const DECAY = 1 / 8;

export class SendWindow {
  /** Calls that were sent and have no answer yet. */
  count = 0;
  #weightBytes = 0;
  #largeCount = 0;
  #scale = 1;
  #expectedBytes = FIRST_EXPECTED_BYTES;

  /** Whether the last call went over a long link. Only then may large calls follow each other without waiting. */
  get isWide(): boolean {
    return this.#scale > 1;
  }

  /** Records the flow-control window of the link on which the lane sends a call. */
  noteLink(windowBytes: number): void {
    this.#scale =
      windowBytes <= BASE_WINDOW_BYTES ? 1 : Math.min(MAX_SCALE, Math.ceil(windowBytes / BASE_WINDOW_BYTES));
  }

  /** Whether the window has room for one more reply in addition to `replyCount` outstanding replies. */
  hasRoomBeside(replyCount: number): boolean {
    if (replyCount === 0) return true;
    return replyCount < this.#scale * MAX_IN_FLIGHT && (replyCount + 1) * this.#expectedBytes <= REPLY_WINDOW_BYTES;
  }

  /**
   * Whether the lane may forward the call now. A small call must wait for the answers to large ones, because it could overtake
   * them on the link.
   */
  admits(call: SlotCall): boolean {
    if (this.count === 0) return true;
    const { weightBytes } = call;
    if (weightBytes <= LARGE_BYTES) return this.admitsSmall(weightBytes);
    return this.isWide && arrivesInParts(call) && this.#hasRoomFor(weightBytes);
  }

  /** Like `admits`, for a call whose weight is at most `LARGE_BYTES`. */
  admitsSmall(weightBytes: number): boolean {
    return this.#largeCount === 0 && this.#hasRoomFor(weightBytes);
  }

  #hasRoomFor(weightBytes: number): boolean {
    return this.#weightBytes + weightBytes <= this.#scale * REQUEST_WINDOW_BYTES && this.hasRoomBeside(this.count);
  }

  /** @param change 1 for a call that is sent, -1 for one that is answered. */
  add(change: number, weightBytes: number): void {
    this.count += change;
    this.#weightBytes += change * weightBytes;
    if (weightBytes > LARGE_BYTES) this.#largeCount += change;
  }

  noteReply(sizeBytes: number): void {
    const expected = this.#expectedBytes;
    this.#expectedBytes = sizeBytes >= expected ? sizeBytes : expected - (expected - sizeBytes) * DECAY;
  }

  /**
   * Shrinks the window after a call came back unexecuted.
   * Only a few calls are resent at first, because they may all come back again.
   */
  narrow(): void {
    this.#expectedBytes = Math.max(this.#expectedBytes, FIRST_EXPECTED_BYTES);
  }
}

/**
 * Whether the call is sure to be sent as a large message of several parts. Such a message overtakes no earlier one, because the
 * peer joins them in order (peers/join-queue.ts).
 */
function arrivesInParts(call: SlotCall): boolean {
  return call.kind === "command" && !isBlocking(call) && call.argv.sizeBytes() > PART_BYTES;
}
