/** The exit code of `pika status --check`. Pure. */

import type { StatusReply } from "../../../node/meta/api/manager-api.ts";

/** The exit codes of the status check. 2 is skipped because it means a usage error. 3 means "unknown", as in monitoring plugins. */
export const CHECK_CODES = { served: 0, unserved: 1, unknown: 3 } as const;
export type CheckCode = (typeof CHECK_CODES)[keyof typeof CHECK_CODES];

export const CHECK_HELP = `
With --check, the exit code is ${CHECK_CODES.served} if every slot is served, and ${CHECK_CODES.unserved} if a slot has no serving leader.
It is ${CHECK_CODES.unknown} if that is not known: the cluster or table is not found, no manager answers, or the manager was just elected.`;

/** Returns the exit code of `--check` for the status of a cluster or of one table. */
export function checkSlots({
  slots,
  isSettling,
  findings,
}: Pick<StatusReply, "slots" | "isSettling" | "findings">): CheckCode {
  if (isSettling) return CHECK_CODES.unknown;
  // A running leader that gets no lease from a manager in doubt still counts in `withLeader`.
  const isWaiting = findings.some(({ reason }) => reason === "NoFailoverCandidate");
  return isWaiting || slots.withLeader < slots.total ? CHECK_CODES.unserved : CHECK_CODES.served;
}
