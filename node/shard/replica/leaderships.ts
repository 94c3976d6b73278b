/**
 * Connects command execution to this node's leaders of consistent and synchronous tables.
 * Such a leader executes a write at once, but holds back everything that reveals the result until the entry is committed:
 * a majority has it (docs/decisions/0037-consistent-tables.md), or the in-sync set (0100-synchronous-tables.md).
 *
 * Invariant: if a command finds a key expired, its reply waits until the log has an entry whose time is past the expiry.
 * Otherwise a new leader whose clock is behind would revive the key.
 * If the disk has no room for that entry, the command is refused before it has a reply, so that the turn's other commands succeed.
 */

import type { GroupLink } from "../../binlog/group-link.ts";
import { lookups } from "../../datatypes/record.ts";
import type { TableId } from "../../meta/ids.ts";

/**
 * What has become of the entries for which a reply has waited.
 * `short` means that they are committed, but on fewer followers than `minInSyncReplicas`. After `lost`, they may still survive.
 */
export type Verdict = "kept" | "short" | "lost";
export type SettleHeld = (verdict: Verdict) => void;

/**
 * Why a synchronous leader executes no write now.
 * - `unconfirmed`: too much waits for its confirmation, or a failed follower is about to be dropped.
 * - `fewFollowers`: the slot has fewer followers than `minInSyncReplicas`.
 * - `stalled`: nothing has been confirmed for too long.
 */
export type WriteStop = "unconfirmed" | "fewFollowers" | "stalled";

/** This node's leadership of a group of slots whose turns are committed in order. Times are those of `Lease.nowMs`. */
export interface Leadership {
  readonly table: TableId;
  /** Whether entries other than those that open the term may be made. */
  readonly isOpen: boolean;
  /** Whether commands may be executed in a consistent table. In a synchronous one, the node's lease decides that. */
  mayServe(nowMs: number): boolean;
  /** @param mayLeaveSlot whether the write may change any slot of the group. */
  findWriteStop?(slot: number, mayLeaveSlot: boolean): WriteStop | undefined;
  /** Whether a reply may be sent at once: all entries are committed, no reply is held, and no other leader can have been elected. */
  isSettled(nowMs: number): boolean;
  /**
   * Calls `settle` once it is known whether everything executed so far was committed under this leader.
   * Callbacks run in the order of the `hold` calls.
   */
  hold(settle: SettleHeld): void;
  /** Called when a new leader has applied the slot's log, just before it serves. */
  openSlot?(slot: number): void;
  /** An entry was appended in this turn. */
  noteEntry(entry: GroupLink, isNoop: boolean): void;
  /**
   * Returns the uncommitted entry in another slot on which the next entry of `slot` depends, if any.
   * If the returned entry is lost, the next entry of `slot` must be discarded too.
   */
  findDependency?(slot: number): GroupLink | undefined;
}

interface TimedSlot {
  readonly table: TableId;
  readonly leadership: Leadership | undefined;
  /** Whether the slot is in the list of those that were used in this turn. Only `Leaderships` changes it. */
  isUsed: boolean;
  /** Whether `logTime(leastMs)` would have to append a no-op. */
  lacksTime(leastMs: number): boolean;
  /** Appends a no-op, unless the time of the slot's last entry is at least `leastMs`. Returns false if it cannot append now. */
  logTime(leastMs: number): boolean;
}

interface TurnWriter {
  endTurn(isWritten: boolean): void;
}

export class Leaderships {
  /** Replicas here whose tables are consistent. */
  replicaCount = 0;
  /** Grows whenever a command sees something that is not final yet: an unconfirmed change, or an expired key. */
  exposureCount = 0;
  /** The leaderships that have uncommitted entries or held replies. */
  readonly unsettled = new Set<Leadership>();
  /** Wakes the calls that are waiting for a slot to serve again. */
  readonly notifyServing: () => void;
  /** Takes the disk space for that many no-ops in this turn, or throws `CommandRefused`. `Shards` sets this function. */
  reserveNoops: (count: number) => void = () => undefined;
  /** How many slots this node leads in each synchronous table. */
  readonly #syncSlotCounts = new Map<TableId, number>();
  readonly #used: TimedSlot[] = [];
  readonly #dueMs = new Map<TimedSlot, number>();
  #writers: TurnWriter[] = [];

  constructor(notifyServing: () => void) {
    this.notifyServing = notifyServing;
  }

  get hasSyncSlots(): boolean {
    return this.#syncSlotCounts.size > 0;
  }

  /** Whether any reply of this node may have to wait for a commit. */
  get isInUse(): boolean {
    return this.replicaCount > 0 || this.hasSyncSlots;
  }

  /** Whether this node leads slots of the table, and their replies wait for its sync and its followers. */
  isSynchronous(table: TableId): boolean {
    return this.#syncSlotCounts.has(table);
  }

  countSyncSlot(table: TableId, change: 1 | -1): void {
    const count = (this.#syncSlotCounts.get(table) ?? 0) + change;
    if (count > 0) this.#syncSlotCounts.set(table, count);
    else this.#syncSlotCounts.delete(table);
  }

  noteExposure(): void {
    this.exposureCount++;
  }

  /** Has `writer.endTurn` called once, when the current turn has been logged or undone. */
  endTurnOf(writer: TurnWriter): void {
    this.#writers.push(writer);
  }

  endTurn(isWritten: boolean): void {
    const writers = this.#writers;
    if (writers.length === 0) return;
    this.#writers = [];
    for (const writer of writers) writer.endTurn(isWritten);
  }

  /** Records that a command may read the slot in this turn, so that `noteExpiries` covers the slot. */
  noteUse(slot: TimedSlot): void {
    if (slot.isUsed) return;
    slot.isUsed = true;
    this.#used.push(slot);
  }

  /**
   * Records which slots need a later time, if a lookup has found a key expired since the last call.
   * Lookups do not record their slot, so this covers every slot that was used since `logExpiries`.
   */
  noteExpiries(): void {
    const expiredMs = this.#takeExpiredMs();
    if (expiredMs !== 0) this.#noteDue(this.#used, expiredMs);
  }

  /**
   * Like `noteExpiries`, for the one command that has run since the last call, on a slot or on any slots of a table.
   * @throws `CommandRefused` if the log has no room for the later time. The command's reply must then be discarded.
   */
  admitExpiries(reach: TimedSlot | TableId): void {
    const expiredMs = this.#takeExpiredMs();
    if (expiredMs === 0) return;
    const slots = typeof reach === "object" ? [reach] : this.#used.filter(({ table }) => table === reach);
    if (slots.some((slot) => slot.leadership !== undefined && slot.lacksTime(expiredMs)))
      this.reserveNoops(this.#dueMs.size + slots.length);
    this.#noteDue(slots, expiredMs);
  }

  /**
   * Like `admitExpiries`, for a run that has held its table over many turns.
   * No other command has run there meanwhile, so only this run's reply needs the table's later times.
   */
  admitHeldExpiries(table: TableId): void {
    this.noteExpiries();
    const due = [...this.#dueMs].filter(([slot]) => slot.table === table);
    try {
      if (due.some(([slot, dueMs]) => slot.lacksTime(dueMs))) this.reserveNoops(this.#dueMs.size);
    } catch (refusal) {
      for (const [slot] of due) this.#dueMs.delete(slot);
      throw refusal;
    }
  }

  /** Whether a command has found a key expired, and the slot's log has not reached that time. */
  isTimeDue(slot: object): boolean {
    return this.#dueMs.size > 0 && this.#dueMs.has(slot as TimedSlot);
  }

  /** Forgets the expired keys that a command has found since the last call, because it will run again from its start. */
  forgetExpiries(): void {
    lookups.expiredMs = 0;
  }

  /**
   * Logs the current time in each slot where a command may have found a key expired, so that no later leader revives the key.
   * Call it before a turn's entries are written, and before a script holds a table.
   */
  logExpiries(): void {
    this.noteExpiries();
    for (const [slot, dueMs] of this.#dueMs) {
      if (!slot.leadership?.isOpen || slot.logTime(dueMs)) this.#dueMs.delete(slot);
    }
    for (let slot = this.#used.pop(); slot !== undefined; slot = this.#used.pop()) slot.isUsed = false;
  }

  #takeExpiredMs(): number {
    const { expiredMs } = lookups;
    if (expiredMs === 0) return 0;
    lookups.expiredMs = 0;
    this.exposureCount++;
    return expiredMs;
  }

  #noteDue(slots: readonly TimedSlot[], expiredMs: number): void {
    for (const slot of slots) {
      if (slot.leadership !== undefined) this.#dueMs.set(slot, Math.max(expiredMs, this.#dueMs.get(slot) ?? 0));
    }
  }
}
