/** The interface through which a standby's leader receives a full copy of the source table's slot. Calls must not overlap. */

import type { SnapshotEntry } from "../replica/replica-log.ts";
import type { InternalString } from "./standby-keys.ts";

export interface StagedCopy {
  write(entries: readonly SnapshotEntry[]): Promise<void>;
  finish(): Promise<void>;
  /**
   * Switches the slot to the copy, with `records` in its internal database, in one step.
   * @throws OperatingError NotLeading or NoRoom, after which it may be called again.
   */
  apply(records: readonly InternalString[]): Promise<void>;
  /** Discards the copy, unless `apply` has succeeded. It may be repeated, and never rejects. */
  abort(): Promise<void>;
}
