/**
 * The interface of elected leaders for a node's slots and calls (docs/decisions/0037-consistent-tables.md). The leader of a
 * consistent table executes a write first. It holds back everything that reveals the result until a majority has the entry.
 *
 * Invariant: a reply that has found a key expired is sent only after an entry with a later time.
 * Otherwise the next leader, with a slower clock, would revive the key.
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
  /** Returns the uncommitted entry of another slot, if any, without which the next entry of `slot` must not be kept. */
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
  /** Notifies the calls that a slot may serve again. */
  readonly notifyServing: () => void;
  readonly #used = new Set<TimedSlot>();
  readonly #dueMs = new Map<TimedSlot, number>();

  constructor(notifyServing: () => void) {
    this.notifyServing = notifyServing;
  }

  /** A command may look at the slot in this turn. */
  noteUse(slot: TimedSlot): void {
    this.#used.add(slot);
  }

  /**
   * Logs the time in the slots where a command may have seen an expired key. A lookup does not record its slot, so all used slots
   * count. Call this before a turn is written, and before a script holds a table.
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
