/** The part of the Session interface that PKRESTORE uses. Implemented by clients/dispatch/restore-gate.ts. */

import type { RestoreProgress, RestoreStep, RestoreStepReply } from "../../meta/api/backup-api.ts";

export interface SessionRestore {
  /** Runs a step on the connection's table. Resolves with the table's state afterwards, or with the text of an error reply. */
  run(
    action: RestoreStep["action"],
    progress?: RestoreProgress,
  ): Promise<Pick<RestoreStepReply, "state"> | { readonly error: string }>;
}
