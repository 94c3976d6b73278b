/**
 * A leader's record of one follower: what was sent, what the follower has acknowledged, and whether it keeps up. Pure.
 *
 * Invariants
 * - durableIndex ≤ appendedIndex ≤ sentIndex. The indexes only grow while a stream lasts.
 * - At most one window of bytes is in flight. Only the last message may exceed it.
 * - No message follows one above FILLING_BYTES until that one is acknowledged.
 */

import { assert } from "../../base/assert.ts";

/** A message above this size fills any window, because the follower appends its last entry in steps (follower-stream.ts). */
const FILLING_BYTES = 2 * 1024 * 1024;

export type FollowerMode =
  /** The follower has no open stream. */
  | "disconnected"
  /** The two replicas are searching for the index at which their logs diverge. */
  | "probing"
  | "streaming"
  /** The follower is receiving a snapshot, and cannot become the leader. */
  | "copying";

interface Sent {
  readonly lastIndex: number;
  readonly sizeBytes: number;
  /** Whether the message reached the end of the leader's log when it was sent. */
  readonly wasAll: boolean;
}

export class FollowerTrack {
  mode: FollowerMode = "disconnected";
  /** The highest index sent on the present stream. */
  sentIndex = 0;
  /** The highest index in the follower's log. It is kept when the stream ends. */
  appendedIndex = 0;
  durableIndex = 0;
  /** Whether the follower has everything that the leader had at some moment of the current stream. */
  hasCaughtUp = false;
  /**
   * Whether the follower is a learner that has installed its snapshot.
   * The log after that snapshot is retained even while the learner is disconnected.
   */
  keepsLog = false;
  /** The window of the follower's link. It replaces the stream's own window while it is larger. */
  linkWindowBytes = 0;
  /** How many streams in a row have ended with entries sent, and none of them acknowledged. */
  fruitlessCount = 0;
  /** The index of the snapshot that the follower is receiving or catching up from. 0 if there is none. */
  #copyIndex = 0;
  #inFlight: Sent[] = [];
  #inFlightBytes = 0;
  #windowBytes = 0;

  /** Whether the follower is streaming and has caught up, so that its acknowledgements can be relied on. */
  get isInSync(): boolean {
    return this.mode === "streaming" && this.hasCaughtUp;
  }

  /** Whether the follower has an unfinished copy, which would be wasted if the log after `appendedIndex` were deleted. */
  get needsLogForCopy(): boolean {
    if (this.#copyIndex === 0 || this.hasCaughtUp) return false;
    return this.mode === "copying" || this.mode === "streaming" || this.keepsLog;
  }

  /** Whether a follower whose log ends at `lastIndex` has installed its last snapshot, and has not caught up since. */
  isBehindCopy(lastIndex: number): boolean {
    return this.#copyIndex > 0 && lastIndex >= this.#copyIndex && !this.hasCaughtUp;
  }

  /** How many more bytes of entries may be sent now. At 0, the leader must wait for an acknowledgement. */
  get roomBytes(): number {
    if (this.#inFlightBytes > FILLING_BYTES && (this.#inFlight.at(-1) as Sent).sizeBytes > FILLING_BYTES) return 0;
    return Math.max(0, Math.max(this.#windowBytes, this.linkWindowBytes) - this.#inFlightBytes);
  }

  /** Starts a new stream after `lastIndex`, which is the follower's last entry. */
  begin(lastIndex: number, windowBytes: number): void {
    this.mode = "streaming";
    if (lastIndex < this.#copyIndex) this.#copyIndex = 0;
    if (lastIndex > this.appendedIndex) this.fruitlessCount = 0;
    this.sentIndex = lastIndex;
    this.appendedIndex = lastIndex;
    this.durableIndex = 0;
    this.hasCaughtUp = false;
    this.#windowBytes = windowBytes;
    this.linkWindowBytes = 0;
    this.#inFlight = [];
    this.#inFlightBytes = 0;
  }

  /** Switches to a mode in which no entries are streamed. */
  become(mode: "disconnected" | "probing" | "copying"): void {
    if (this.mode === "streaming" && this.sentIndex > this.appendedIndex) this.fruitlessCount++;
    this.mode = mode;
    if (mode === "copying" || this.hasCaughtUp) this.#copyIndex = 0;
    this.hasCaughtUp = false;
    this.#inFlight = [];
    this.#inFlightBytes = 0;
  }

  /** Records that the snapshot being sent holds the slot's state at `index`. */
  copies(index: number): void {
    assert(this.mode === "copying", "only a follower that is being copied jumps to a snapshot's index");
    this.appendedIndex = index;
    this.fruitlessCount = 0;
    this.#copyIndex = index;
    this.keepsLog = false;
  }

  sent(count: number, sizeBytes: number, wasAll = false): void {
    assert(this.mode === "streaming", "entries are sent only on a stream");
    assert(this.roomBytes > 0, "nothing is sent while a whole window is in flight");
    this.sentIndex += count;
    this.#inFlight.push({ lastIndex: this.sentIndex, sizeBytes, wasAll });
    this.#inFlightBytes += sizeBytes;
  }

  /**
   * Records an acknowledgement. `leaderLastIndex` is the current end of the leader's log.
   * Returns false if the follower acknowledges more than it can have, which means that it is faulty.
   */
  acknowledged(appendedIndex: number, durableIndex: number, leaderLastIndex: number): boolean {
    if (appendedIndex > this.sentIndex || durableIndex > appendedIndex) return false;
    if (appendedIndex > this.appendedIndex) this.fruitlessCount = 0;
    this.appendedIndex = Math.max(this.appendedIndex, appendedIndex);
    this.durableIndex = Math.max(this.durableIndex, durableIndex);
    while (this.#inFlight[0] !== undefined && this.#inFlight[0].lastIndex <= appendedIndex) {
      this.#inFlightBytes -= this.#inFlight[0].sizeBytes;
      // Compare with the log's end at the time of sending.
      // Under steady writes, the log has always grown again before the acknowledgement arrives.
      if (this.#inFlight[0].wasAll) this.hasCaughtUp = true;
      this.#inFlight.shift();
    }
    assert(
      this.durableIndex <= this.appendedIndex && this.appendedIndex <= this.sentIndex,
      "a follower has synced no more than it has, and has no more than it was sent",
    );
    if (this.appendedIndex >= leaderLastIndex) this.hasCaughtUp = true;
    return true;
  }
}

/** Returns which log entries must be retained for a slot's followers (`FollowerProgress` of `ReplicaLog`). */
export function progressOf(tracks: Iterable<FollowerTrack>): {
  readonly needFrom: number;
  readonly copiesNeedFrom: number;
  readonly acknowledged: number;
} {
  let needFrom = Number.POSITIVE_INFINITY;
  let copiesNeedFrom = Number.POSITIVE_INFINITY;
  let acknowledged = -1;
  for (const track of tracks) {
    needFrom = Math.min(needFrom, track.appendedIndex + 1);
    if (track.needsLogForCopy) copiesNeedFrom = Math.min(copiesNeedFrom, track.appendedIndex + 1);
    if (track.isInSync) acknowledged = Math.max(acknowledged, track.appendedIndex);
  }
  return { needFrom, copiesNeedFrom, acknowledged: acknowledged < 0 ? Number.POSITIVE_INFINITY : acknowledged };
}
