/**
 * The interface that says whether this operator may still write.
 * It is checked right before each write, and uses only the local monotonic clock.
 */

import { OperatingError } from "../../node/base/errors.ts";

export interface Fence {
  /** Whether the Lease was renewed within its deadline. If so, no other operator can be leading. */
  readonly isFresh: boolean;
}

/** Checks that this operator still holds the Lease, before the write that `what` describes. @throws OperatingError `NotLeading` */
export function requireFresh(fence: Fence, what: string): void {
  if (fence.isFresh) return;
  throw new OperatingError("NotLeading", `${what}: skipped, because this operator does not hold the Lease`);
}
