/**
 * Limits how many calls of one lane may be in flight, so that their requests and replies take bounded memory.
 *
 * The size of a reply is estimated from the lane's earlier replies. The estimate jumps up to any larger reply, and falls slowly
 * after smaller ones. If the estimate was far too low, the leader hands back the lane's remaining calls (peer-lanes.ts).
 */

import { LARGE_BYTES } from "../slot-call.ts";

/** The limit for the estimated total size of a lane's outstanding replies. */
export const REPLY_WINDOW_BYTES = 4 * 1024 * 1024;
/** The limit for the total weight of a lane's requests in flight. Small commands of other clients queue behind them on the link. */
const REQUEST_WINDOW_BYTES = 1024 * 1024;
const MAX_IN_FLIGHT = 1024;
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
  #expectedBytes = FIRST_EXPECTED_BYTES;

  /** Whether the window has room for one more reply in addition to `replyCount` outstanding replies. */
  hasRoomBeside(replyCount: number): boolean {
    if (replyCount === 0) return true;
    return replyCount < MAX_IN_FLIGHT && (replyCount + 1) * this.#expectedBytes <= REPLY_WINDOW_BYTES;
  }

  /**
   * Whether the lane may forward a call of this size now. A large call must wait until nothing else is in flight, because the
   * link does not keep large messages in order with others.
   */
  admits(weightBytes: number): boolean {
    if (this.count === 0) return true;
    const isLight = weightBytes <= LARGE_BYTES && this.#weightBytes + weightBytes <= REQUEST_WINDOW_BYTES;
    return isLight && this.hasRoomBeside(this.count);
  }

  /** @param change 1 for a call that is sent, -1 for one that is answered. */
  add(change: number, weightBytes: number): void {
    this.count += change;
    this.#weightBytes += change * weightBytes;
  }

  noteReply(sizeBytes: number): void {
    const expected = this.#expectedBytes;
    this.#expectedBytes = sizeBytes >= expected ? sizeBytes : expected - (expected - sizeBytes) * DECAY;
  }

  /**
   * Shrinks the window after a call came back unexecuted. Only a few calls are resent at first, because they may all come back
   * again.
   */
  narrow(): void {
    this.#expectedBytes = Math.max(this.#expectedBytes, FIRST_EXPECTED_BYTES);
  }
}
