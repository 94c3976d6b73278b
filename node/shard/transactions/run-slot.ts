/** A slot's replica as a transaction over several slots sees it (table-run.ts). */

import type { SlotLog } from "../../binlog/log-index.ts";
import type { StandbyState } from "../../meta/tables/standby.ts";
import type { Housekeeping } from "../housekeeping.ts";
import type { KeyspaceCounts } from "../keyspace-counts.ts";
import type { SlotData } from "../slot-data.ts";
import type { SlotQuota } from "../slot-quota.ts";

export interface RunSlot {
  readonly log: SlotLog;
  readonly data: SlotData;
  readonly keyspace: KeyspaceCounts;
  readonly housekeeping: Housekeeping;
  readonly isServing: boolean;
  /** It would serve if the node held its lease. */
  readonly isLeading: boolean;
  /** Grows whenever the data may change other than by a command of this leader. */
  readonly interruptionCount: number;
  /** Infinity unless its table is consistent. */
  readonly commitIndex: number;
  commandCount: number;
  readonly standby: StandbyState | undefined;
  readonly quota: SlotQuota | undefined;
  nowMs(): number;
  /** A command is about to look at its records. */
  noteUse(): void;
  /** Its entry is in the turn's buffer: keeps the changes of its open transaction. */
  keepChanges(): void;
  /** Notifies those who wait for the keys that were changed. No transaction is open then. */
  notifyWatchers(): void;
}
