/**
 * What the slots and the calls of a node know of elected leaders (docs/decisions/0037-consistent-tables.md). A leader of a
 * consistent table executes first, and holds back all that shows the result until a majority has it.
 *
 * Invariant: a reply that has found a key expired leaves only after an entry with a later time. Otherwise the next leader,
 * with a slower clock, would revive the key.
 */

import type { GroupLink } from "../../binlog/group-link.ts";
import { lookups } from "../../datatypes/record.ts";
import type { TableId } from "../../meta/ids.ts";

/** One term of one group, at its leader. Times are those of `Lease.nowMs`. */
export interface Leadership {
  readonly table: TableId;
  /** The entries that open the term are committed. No other entry is made before. */
  readonly isOpen: boolean;
  /** Whether commands may be executed. */
  mayServe(nowMs: number): boolean;
  /** Whether a reply may leave at once: all is committed, nothing is held, and no other leader can have been elected. */
  isSettled(nowMs: number): boolean;
  /** Says, in the order of the calls, whether all that was executed so far is committed under this leader. */
  hold(settle: (isKept: boolean) => void): void;
  /** An entry was appended in this turn. */
  noteEntry(entry: GroupLink): void;
  /** The uncommitted entry of another slot that the next entry of this one must not outlive. */
  findDependency(slot: number): GroupLink | undefined;
}

interface TimedSlot {
  readonly leadership: Leadership | undefined;
  /** Makes an entry unless the slot's last one is at least so late. False: not now. */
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

  /** To be called before a turn is written, and before a table is held. A lookup does not say in which slot it was, so all that were used count. */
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
