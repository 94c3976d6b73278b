/** The part of the Session interface that PKRESTORE uses. Implemented by clients/dispatch/restore-gate.ts. */

import type { RestoreProgress, RestoreStep, RestoreStepReply, SeedSource } from "../../meta/api/backup-api.ts";
import type { CopyRequest } from "../../shard/standby/restored-copy.ts";

/**
 * Receives the copies of slots that a restore sends over this connection, one at a time.
 * The methods reject with an OperatingError.
 */
export interface SessionCopies {
  /** Resolves with the term in which this node leads the slot. */
  begin(request: CopyRequest): Promise<number>;
  write(chunk: Buffer): Promise<void>;
  apply(): Promise<void>;
  /** Resolves with the number of followers that still lack the copy. */
  confirm(place: { readonly slot: number; readonly term: number }, timeoutMs: number): Promise<number>;
}

export interface SessionRestore {
  /** Runs a step on the connection's table. Resolves with the table's state afterwards, or with the text of an error reply. */
  run(
    action: RestoreStep["action"],
    progress?: RestoreProgress,
  ): Promise<Pick<RestoreStepReply, "state"> | { readonly error: string }>;
  /** @throws OperatingError unless this is the restore token of the connection's table. */
  checkToken(token: string): void;
  /** Resolves once the table has the source's hash seed. @throws OperatingError, `Interrupted` if another try may succeed. */
  takeSeed(source: SeedSource): Promise<void>;
  /** @throws OperatingError unless PKRESTORE BEGIN has let the connection in. */
  copies(): SessionCopies;
}
