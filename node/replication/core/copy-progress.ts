/** How far a replica has come with its copy, and why its last attempts failed. Pure. */

import type { CopyReport } from "../../meta/api/moves-api.ts";

/** The longest failure reason that a heartbeat can carry. */
const MAX_REASON_LENGTH = 500;

/**
 * Returns the error text for a copy that failed because the leader has deleted the log entries after the snapshot.
 * The text suggests more bandwidth only for a learner, because other copies are not throttled.
 */
export function logOutrunText(isLearner: boolean): string {
  const other = isLearner ? "placement.bandwidthMiBps" : "write less until the copy has ended";
  return `the source logged more during the copy than it keeps: raise its option copyLogBytes, or ${other}`;
}

/** Counters for the slot copies that this node has received since it started, summed over all replicas. */
export class CopyTotals {
  receivedBytes = 0;
  resumedBytes = 0;
  failureCount = 0;
}

export class CopyProgress {
  /** The bytes received for the last snapshot and for the log after it. */
  copiedBytes = 0;
  failure: CopyReport["failure"];
  readonly #totals: CopyTotals;

  constructor(totals: CopyTotals) {
    this.#totals = totals;
  }

  noteReceived(sizeBytes: number): void {
    this.copiedBytes += sizeBytes;
    this.#totals.receivedBytes += sizeBytes;
  }

  /** Counts bytes that an earlier attempt has already copied. */
  noteResumed(sizeBytes: number): void {
    this.copiedBytes += sizeBytes;
    this.#totals.resumedBytes += sizeBytes;
  }

  /** Records a failed attempt. A reason that differs from the previous one only in its numbers counts as a repeat. */
  fail(text: string): void {
    this.#totals.failureCount++;
    const reason = text.slice(0, MAX_REASON_LENGTH);
    const { failure } = this;
    const isSame = failure !== undefined && withoutNumbers(failure.reason) === withoutNumbers(reason);
    this.failure = { count: isSame ? failure.count + 1 : 1, reason };
  }
}

function withoutNumbers(text: string): string {
  return text.replaceAll(/\d+/g, "");
}
