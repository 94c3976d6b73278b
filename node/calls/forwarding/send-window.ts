/**
 * How many calls of one lane may be in flight at once, so that their requests and replies take bounded memory.
 *
 * The size of a reply is known only when it comes, so it is foreseen from the lane's earlier ones: the expected size
 * rises at once to the largest reply and falls slowly from there. Where that was far too little, the leader hands the
 * rest of the lane's calls back (peer-lanes.ts).
 */

import { LARGE_BYTES } from "../slot-call.ts";

/** What replies on their way may take, as far as it can be foreseen. */
export const REPLY_WINDOW_BYTES = 4 * 1024 * 1024;
/** What requests on their way may weigh. Small commands of other clients wait behind them on the link. */
const REQUEST_WINDOW_BYTES = 1024 * 1024;
const MAX_IN_FLIGHT = 1024;
/** What the first replies are taken for: 16 at once until some are there. */
const FIRST_EXPECTED_BYTES = 256 * 1024;
/** What a smaller reply takes off, as a part of the difference: 32 small ones open the whole window. */
const DECAY = 1 / 8;

export class SendWindow {
  /** Calls that were sent and have no answer yet. */
  count = 0;
  #weightBytes = 0;
  #expectedBytes = FIRST_EXPECTED_BYTES;

  /** Whether there is room for another reply beside so many. */
  hasRoomBeside(replyCount: number): boolean {
    if (replyCount === 0) return true;
    return replyCount < MAX_IN_FLIGHT && (replyCount + 1) * this.#expectedBytes <= REPLY_WINDOW_BYTES;
  }

  /** Whether a call may be sent now. A large one goes alone, because the link does not keep it in order with others. */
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

  /** A call came back unexecuted. Few are sent again at first, since they may all come back once more. */
  narrow(): void {
    this.#expectedBytes = Math.max(this.#expectedBytes, FIRST_EXPECTED_BYTES);
  }
}
