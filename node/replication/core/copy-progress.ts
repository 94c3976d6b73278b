/** How far a replica has come with its copy, and why its last attempts failed. Pure. */

import type { CopyReport } from "../../meta/api/moves-api.ts";

/** What a heartbeat takes. */
const MAX_REASON_LENGTH = 500;

/** Only the copy of a learner is throttled. */
export function logOutrunText(isLearner: boolean): string {
  const other = isLearner ? "placement.bandwidthMiBps" : "write less until the copy has ended";
  return `the source logged more during the copy than it keeps: raise its option copyLogBytes, or ${other}`;
}

/** The totals of all replicas of a node since its start. */
export class CopyTotals {
  receivedBytes = 0;
  resumedBytes = 0;
  failureCount = 0;
}

export class CopyProgress {
  /** The size of the last snapshot, and of the log behind it. */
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

  /** An earlier attempt has brought these. */
  noteResumed(sizeBytes: number): void {
    this.copiedBytes += sizeBytes;
    this.#totals.resumedBytes += sizeBytes;
  }

  /** Reasons that differ only in their numbers count as one. */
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
