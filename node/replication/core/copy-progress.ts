/** How far a replica has come with its copy, and why its last attempts failed. Pure. */

import type { CopyReport } from "../../meta/moves-api.ts";

/** What a heartbeat takes. */
const MAX_REASON_LENGTH = 500;

export const LOG_OUTRUN =
  "the source logged more during the copy than it keeps: raise its option copyLogBytes, or placement.bandwidthMiBps";

export class CopyProgress {
  /** Of the last snapshot, and of the log behind it. */
  copiedBytes = 0;
  failure: CopyReport["failure"];

  /** Reasons that differ only in their numbers count as one. */
  fail(text: string): void {
    const reason = text.slice(0, MAX_REASON_LENGTH);
    const { failure } = this;
    const isSame = failure !== undefined && withoutNumbers(failure.reason) === withoutNumbers(reason);
    this.failure = { count: isSame ? failure.count + 1 : 1, reason };
  }
}

function withoutNumbers(text: string): string {
  return text.replaceAll(/\d+/g, "");
}
