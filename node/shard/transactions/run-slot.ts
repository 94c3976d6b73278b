/** The interface that a multi-slot transaction (table-run.ts) needs from each slot's replica. */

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
  /** Whether the replica is a ready leader. Unlike `isServing`, this ignores the lease. */
  readonly isLeading: boolean;
  /** Counts role changes and rolled-back turns. After either, data that a run has read earlier may be out of date. */
  readonly interruptionCount: number;
  /** The highest committed or confirmed log index. Infinity in an asynchronous table. */
  readonly finalIndex: number;
  readonly isConsistent: boolean;
  /** Whether this synchronous leader has confirmed nothing for so long that it refuses writes. */
  readonly isStalled: boolean;
  commandCount: number;
  readonly standby: StandbyState | undefined;
  readonly quota: SlotQuota | undefined;
  nowMs(): number;
  /** Call this before a command reads the slot's records. */
  noteUse(): void;
  /** Commits the slot's open transaction. Its log entry must already be in the turn's buffer. */
  keepChanges(): void;
  /** Runs the hooks of the changed keys. No transaction may be open. */
  notifyWatchers(): void;
}
