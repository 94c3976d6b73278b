/**
 * Confirms the turns of the slots that share a queue, and decides when their replies may be sent.
 * A group is the slots that this node leads in a `Together` table, or those with the same followers in a `Spread` table.
 *
 * Invariants
 * 1. A turn is confirmed when this node has synced it, all marked followers have appended it, and the earlier turns are confirmed.
 * 2. A slot shows nothing of its log before the first entry of this leader's term is confirmed.
 * 3. A reply is sent only under the node's lease.
 * 4. Replies fail only when a slot is lost, or after `limitMs` without any progress. A slow follower just delays them.
 */

import { assert, present } from "../../base/assert.ts";
import { type Clock, nextTurn } from "../../base/clock.ts";
import type { DurationHistogram } from "../../base/durations.ts";
import type { GroupLink } from "../../binlog/group-link.ts";
import { LATE_SYNC_MS } from "../../binlog/syncer.ts";
import type { TableId } from "../../meta/ids.ts";
import { RENEW_MS } from "../../meta/lease-rules.ts";
import type { Leadership, SettleHeld, WriteStop } from "../../shard/replica/leaderships.ts";
import type { ReplicaHost } from "../../shard/replica/replica-host.ts";
import { CommitQueue, MAX_UNCOMMITTED_BYTES } from "../core/commit-queue.ts";
import type { SyncSlot } from "./sync-slot.ts";

export interface SyncGroupDeps {
  readonly clock: Clock;
  readonly host: Pick<ReplicaHost, "lease" | "leaderships" | "logSync">;
  readonly durations: DurationHistogram;
  readonly onConfirmed: () => void;
}

/** The first entry that the oldest unconfirmed turn waits for. */
export interface AwaitedEntry {
  readonly slot: SyncSlot;
  readonly index: number;
}

export class SyncGroup implements Leadership {
  readonly table: TableId;
  readonly isOpen = true;
  /** The group's slots by number. The queue may also have entries of slots that have moved to another group. */
  readonly slots = new Map<number, SyncSlot>();
  /** Whether a marked follower has failed, and its drop is due. New writes then wait, so that their outcome is never in doubt. */
  hasFailedFollower = false;
  readonly #deps: SyncGroupDeps;
  readonly #queue = new CommitQueue<SyncSlot>();
  readonly #withFewFollowers = new Set<SyncSlot>();
  readonly #withoutMembers = new Set<SyncSlot>();
  /** The number of the queue's last turn that is on this node's disk. */
  #syncedTurn = 0;
  #isSyncing = false;
  #syncRounds = 0;
  #waitedRounds = 0;
  #isStalled = false;
  /** Set until the end of a turn in which the group has lost a slot with unconfirmed entries. */
  #isInDoubt = false;
  #wasRefusing = false;
  #isShort = false;

  constructor(table: TableId, deps: SyncGroupDeps) {
    this.table = table;
    this.#deps = deps;
  }

  get isIdle(): boolean {
    return this.#queue.isEmpty && !this.#isInDoubt;
  }

  /** The entry that holds up the queue, or undefined if no follower does. */
  get awaited(): AwaitedEntry | undefined {
    return this.#queue.findMissing((slot, index) => slot.isReplicated(index) && !slot.awaitsCount(index));
  }

  /** Whether the queue has unconfirmed entries of the slot. */
  awaits(slot: SyncSlot): boolean {
    return this.#queue.has(slot);
  }

  /** Adds a slot, or notes a change of its followers. Call `advance` afterwards. */
  use(slot: SyncSlot): void {
    this.slots.set(slot.log.slot, slot);
    include(this.#withFewFollowers, slot, slot.hasFewFollowers);
    include(this.#withoutMembers, slot, slot.awaitsMembers);
  }

  remove(slot: SyncSlot): void {
    this.slots.delete(slot.log.slot);
    this.#withFewFollowers.delete(slot);
    this.#withoutMembers.delete(slot);
  }

  /** Makes every read of the slot wait until its present log is confirmed. */
  confirmLog(slot: SyncSlot): void {
    const index = slot.doubtLog();
    if (slot.hasUnconfirmed) this.#add(slot, index, 0);
    this.#deps.host.logSync.requestEnd();
  }

  openSlot(number: number): void {
    const slot = this.slots.get(number);
    if (slot?.state !== "led") return;
    // The no-op makes this log the newest of all replicas'. Without it, the longer log of an older term could replace this one.
    if (slot.wanted.others.length > 0) slot.log.openTerm(undefined);
    slot.isOpened = true;
    this.confirmLog(slot);
  }

  /** Fails every reply that waits, and those of the current turn. They may show entries that are lost. */
  failReplies(): void {
    const { unsettled } = this.#deps.host.leaderships;
    this.#isInDoubt = true;
    unsettled.add(this);
    this.#queue.settleAll("lost");
    void nextTurn().then(() => {
      this.#isInDoubt = false;
      this.advance();
    });
  }

  /** A slot that is becoming consistent still has this leadership for a moment. Only an elected one lets it serve. */
  mayServe(): boolean {
    return false;
  }

  findWriteStop(number: number, mayLeaveSlot: boolean): WriteStop | undefined {
    const few = this.#withFewFollowers;
    let stop: WriteStop | undefined;
    if (this.#isStalled) stop = "stalled";
    else if (this.#isBlocked || this.#queue.sizeBytes >= MAX_UNCOMMITTED_BYTES) stop = "unconfirmed";
    else if (few.size > 0 && (mayLeaveSlot || few.has(this.slots.get(number) as SyncSlot))) stop = "fewFollowers";
    if (stop !== undefined) this.#wasRefusing = true;
    return stop;
  }

  isSettled(): boolean {
    return this.isIdle;
  }

  hold(settle: SettleHeld): void {
    if (this.#isInDoubt || (this.#isStalled && !this.#queue.isEmpty)) settle("lost");
    else {
      this.#queue.wait(settle);
      if (!this.#queue.isCommitted) return;
      this.#deps.host.leaderships.unsettled.add(this);
      this.advance();
    }
  }

  noteEntry({ slot: number, term, index }: GroupLink, isNoop: boolean): void {
    const slot = present(this.slots.get(number), "the slot of an entry");
    assert(slot.state === "led" && term === slot.wanted.term, "a leader makes entries only within its term");
    this.#add(slot, index, slot.noteEntry(term, index, isNoop));
  }

  /** Closes the turn's batch, and syncs it while its entries are in flight to the followers. */
  endTurn(isWritten: boolean): void {
    this.#queue.seal(isWritten ? undefined : (slot) => slot.undoTurn());
    this.#sync();
  }

  /** Called when a follower of the slot has acknowledged entries, or its stream has opened or closed. */
  noteFollower(slot: SyncSlot): void {
    if (slot.wanted.minInSyncReplicas > 0 && this.slots.get(slot.log.slot) === slot)
      include(this.#withFewFollowers, slot, slot.hasFewFollowers);
    this.advance();
  }

  /** Confirms the turns that are synced and replicated, and releases their replies. */
  advance(): void {
    const queue = this.#queue;
    const { clock, host, durations } = this.#deps;
    for (let { sinceMs } = queue; sinceMs !== undefined && queue.firstTurn <= this.#syncedTurn;) {
      const ends = queue.takeCommitted(this.#mayConfirm);
      if (ends === undefined) break;
      durations.add(clock.monotonicMs() - sinceMs);
      for (const [slot, index] of ends) slot.confirm(index);
      if (this.#isShort) queue.releaseReady("short");
      else if (host.lease.isHeld) queue.releaseReady("kept");
      this.#isShort = false;
      this.#waitedRounds = 0;
      this.#deps.onConfirmed();
      sinceMs = queue.sinceMs;
    }
    if (queue.hasReady && host.lease.isHeld) queue.releaseReady("kept");
    if (this.isIdle) host.leaderships.unsettled.delete(this);
    if (this.#isStalled && queue.isEmpty && !this.#isBlocked) this.#isStalled = false;
    if (this.#wasRefusing && this.#mayWrite) {
      this.#wasRefusing = false;
      host.leaderships.notifyServing();
    }
  }

  /** Called when a follower that holds up the queue is making progress. */
  noteProgress(): void {
    if (!this.hasFailedFollower) this.#waitedRounds = 0;
  }

  /**
   * Call this in each heartbeat round. After `limitMs` without progress, it fails the waiting replies and refuses new writes.
   * Rounds are counted and not time, so that a stall of this node is not blamed on the followers or the managers.
   */
  noteRound(limitMs: number): void {
    const queue = this.#queue;
    if (queue.isEmpty && !this.#isBlocked && !this.#isStalled) {
      this.#waitedRounds = 0;
      return;
    }
    // Block on an overdue sync. The liveness probe then shows the stalled disk, and the followers take over.
    if (this.#isSyncing && ++this.#syncRounds * RENEW_MS >= LATE_SYNC_MS && this.#hasOthers)
      this.#deps.host.logSync.syncLate();
    const awaitsDisk = !queue.isCommitted && queue.firstTurn > this.#syncedTurn;
    if (!awaitsDisk && !this.#isStalled && ++this.#waitedRounds * RENEW_MS >= limitMs) {
      this.#isStalled = true;
      queue.settleAll("lost");
      this.#deps.host.leaderships.notifyServing();
    }
    this.advance();
  }

  get #isBlocked(): boolean {
    return this.hasFailedFollower || this.#withoutMembers.size > 0;
  }

  /** Whether every write that had to wait may run now. Waiting writes also retry by themselves. */
  get #mayWrite(): boolean {
    const hasRoom = this.#queue.sizeBytes < MAX_UNCOMMITTED_BYTES;
    return hasRoom && !this.#isStalled && !this.#isBlocked && this.#withFewFollowers.size === 0;
  }

  get #hasOthers(): boolean {
    return this.slots.values().some(({ wanted }) => wanted.others.length > 0);
  }

  #add(slot: SyncSlot, index: number, sizeBytes: number): void {
    const { leaderships } = this.#deps.host;
    if (!this.#queue.isOpen) {
      leaderships.unsettled.add(this);
      leaderships.endTurnOf(this);
    }
    this.#queue.add({ slot, index }, sizeBytes, this.#nowMs);
  }

  readonly #nowMs = (): number => this.#deps.clock.monotonicMs();

  /** Without a set, a write waits for `minInSyncReplicas` followers until the group stalls. With one, no further follower can come. */
  readonly #mayConfirm = (slot: SyncSlot, index: number): boolean => {
    if (!slot.isReplicated(index)) return false;
    if (!slot.isShort(index)) return true;
    if (slot.awaitsCount(index) && !this.#isStalled) return false;
    this.#isShort = true;
    return true;
  };

  #sync(): void {
    const turn = this.#queue.lastTurn;
    if (this.#isSyncing || turn === this.#syncedTurn) return;
    this.#isSyncing = true;
    this.#syncRounds = 0;
    const goOn = (): void => {
      this.#isSyncing = false;
      this.#syncedTurn = turn;
      this.#sync();
      this.advance();
    };
    // The rejection can be ignored here, because a failed sync stops the node anyway.
    this.#deps.host.logSync.sync().then(goOn, () => undefined);
  }
}

function include<T>(set: Set<T>, member: T, isIncluded: boolean): void {
  if (isIncluded) set.add(member);
  else set.delete(member);
}
