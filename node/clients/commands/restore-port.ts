/** The part of the Session interface that PKRESTORE uses. Implemented by clients/dispatch/restore-gate.ts. */

import type { RestoreProgress, RestoreStep, RestoreStepReply, SeedSource } from "../../meta/api/backup-api.ts";
import type { CopyRequest } from "../../shard/standby/restored-copy.ts";

/**
 * Receives the copies of slots that a restore sends over this connection, one at a time.
 * The methods reject with an OperatingError.
 */
export interface SessionCopies {
  /** Starts receiving the copy of a slot. Resolves to the term in which this node leads that slot. */
  begin(request: CopyRequest): Promise<number>;
  write(chunk: Buffer): Promise<void>;
  apply(): Promise<void>;
  /** Waits up to `timeoutMs` for the slot's followers to receive the copy. Resolves to the number that still lack it. */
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
  /**
   * Gives the table the hash seed of the backed-up table, and resolves once that has taken effect.
   * @throws OperatingError. The code `Interrupted` means that a retry may succeed.
   */
  takeSeed(source: SeedSource): Promise<void>;
  /**
   * Returns the operations of PKRESTORE COPY.
   * @throws OperatingError unless this connection has run PKRESTORE BEGIN on its table.
   */
  copies(): SessionCopies;
}
