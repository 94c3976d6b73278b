/**
 * Connects command execution to this node's elected leaders of consistent tables (docs/decisions/0037-consistent-tables.md).
 * Such a leader executes a write at once, but holds back everything that reveals the result until a majority has the entry.
 *
 * Invariant: if a command finds a key expired, its reply waits until the log has an entry whose time is past the expiry.
 * Otherwise a new leader whose clock is behind would revive the key.
 */

import type { GroupLink } from "../../binlog/group-link.ts";
import { lookups } from "../../datatypes/record.ts";
import type { TableId } from "../../meta/ids.ts";

/** This node's leadership of one consensus group in one term. Times are those of `Lease.nowMs`. */
export interface Leadership {
  readonly table: TableId;
  /** Whether the entries that open the term are committed. No other entry is made until then. */
  readonly isOpen: boolean;
  /** Whether commands may be executed. */
  mayServe(nowMs: number): boolean;
  /** Whether a reply may be sent at once: all entries are committed, no reply is held, and no other leader can have been elected. */
  isSettled(nowMs: number): boolean;
  /**
   * Calls `settle` once it is known whether everything executed so far was committed under this leader.
   * Callbacks run in the order of the `hold` calls.
   */
  hold(settle: (isKept: boolean) => void): void;
  /** An entry was appended in this turn. */
  noteEntry(entry: GroupLink): void;
  /**
   * Returns the uncommitted entry in another slot on which the next entry of `slot` depends, if any.
   * If the returned entry is lost, the next entry of `slot` must be discarded too.
   */
  findDependency(slot: number): GroupLink | undefined;
}

interface TimedSlot {
  readonly leadership: Leadership | undefined;
  /** Appends a no-op, unless the time of the slot's last entry is at least `leastMs`. Returns false if it cannot append now. */
  logTime(leastMs: number): boolean;
}

export class Leaderships {
  /** Replicas here whose tables are consistent. */
  replicaCount = 0;
  /** The leaderships that have uncommitted entries or held replies. */
  readonly unsettled = new Set<Leadership>();
  /** Wakes the calls that are waiting for a slot to serve again. */
  readonly notifyServing: () => void;
  readonly #used = new Set<TimedSlot>();
  readonly #dueMs = new Map<TimedSlot, number>();

  constructor(notifyServing: () => void) {
    this.notifyServing = notifyServing;
  }

  /** Records that a command may read the slot in this turn, so that `logExpiries` covers the slot. */
  noteUse(slot: TimedSlot): void {
    this.#used.add(slot);
  }

  /**
   * Logs the current time in each slot where a command may have found a key expired, so that no later leader revives the key.
   * Lookups do not record their slot, so this covers every slot that was used since the last call.
   * Call it before a turn's entries are written, and before a script holds a table.
   */
  logExpiries(): void {
    const { expiredMs } = lookups;
    lookups.expiredMs = 0;
    if (expiredMs > 0) {
      for (const slot of this.#used) this.#dueMs.set(slot, Math.max(expiredMs, this.#dueMs.get(slot) ?? 0));
    }
    for (const [slot, dueMs] of this.#dueMs) {
      if (!slot.leadership?.isOpen || slot.logTime(dueMs)) this.#dueMs.delete(slot);
    }
    if (this.#used.size > 0) this.#used.clear();
  }
}
