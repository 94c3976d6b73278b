/**
 * The interface through which SlotRestorer writes keys. A full restore, a partial restore and a dry run each implement it.
 * Calls never overlap.
 */

import type { StoredRecord } from "../../node/commands/keys/stored-key.ts";
import type { WholeValue } from "../../operator/redis/writer/key-writer.ts";
import type { LargeValue, Library } from "./stored-value.ts";

export interface KeySink {
  /** Whether to restore this record. It is also called for the records of INTERNAL_DATABASE, which hold the function libraries. */
  takes(database: number, record: StoredRecord): boolean;
  /** Called for a key that `takes` accepted but that has expired since the moment. */
  noteExpired?(database: number, key: Buffer): void;
  /** Writes a batch of small values. It may resolve while the batch is still in flight. */
  write(database: number, batch: readonly WholeValue[]): Promise<void>;
  /**
   * Writes a value that is too large for one command. Resolves once the value's source data is no longer needed.
   * @param onSent is called with the size of each batch that was sent.
   */
  writeLarge(database: number, value: LargeValue, onSent: (sizeBytes: number) => void): Promise<void>;
  writeLibrary?(library: Library): Promise<void>;
}
