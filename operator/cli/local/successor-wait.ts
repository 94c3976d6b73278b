/** Delays a local node's restart while its successors have a replay backlog, as the operator does for a pod. */

import type { Clock } from "../../../node/base/clock.ts";
import { codeOf } from "../../../node/base/errors.ts";
import type { ManagerClient } from "../../manager/api/client.ts";
import { ReplayWaits } from "../../manager/restarts/core/replay-wait.ts";
import type { ApplyDeadlines } from "./apply-deadlines.ts";

const POLL_MS = 1000;

/**
 * Resolves when the node may restart, after at most REPLAY_WAIT_MS. The apply does not time out meanwhile.
 * @throws the manager's error if it stays unavailable, or the signal's reason on abort.
 */
export async function awaitSuccessors(
  name: string,
  deadlines: ApplyDeadlines,
  { manager, clock }: { readonly manager: Pick<ManagerClient, "restartSafety">; readonly clock: Clock },
): Promise<void> {
  const waits = new ReplayWaits();
  const ask = () =>
    manager.restartSafety(name).catch((error: unknown) => {
      // A node that the manager does not know leads no slots.
      if (codeOf(error) === "NotFound") return {};
      throw error;
    });
  for (;;) {
    const reason = waits.hold({ name, id: name, safety: await deadlines.untilAccepted(ask) }, clock.monotonicMs());
    if (reason === undefined) return;
    deadlines.suspend();
    await deadlines.wait(reason, undefined, POLL_MS);
  }
}
