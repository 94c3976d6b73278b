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
import { type CommitQueue, MAX_UNCOMMITTED_BYTES } from "../core/commit-queue.ts";
import { UncommittedReplies } from "../uncommitted-replies.ts";
import type { SyncSlot } from "./sync-slot.ts";

export interface SyncGroupDeps {
  readonly clock: Clock;
  readonly host: Pick<ReplicaHost, "lease" | "leaderships" | "logSync">;
  readonly durations: DurationHistogram;
  readonly onConfirmed: () => void;
}

/** The first entry that the oldest unconfirmed turn waits for. */
export interface BlockingEntry {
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
  readonly #replies: UncommittedReplies<SyncSlot>;
  readonly #queue: CommitQueue<SyncSlot>;
  readonly #withFewFollowers = new Set<SyncSlot>();
  readonly #withoutMembers = new Set<SyncSlot>();
  /** The number of the queue's last turn that is on this node's disk. */
  #syncedTurn = 0;
  #isSyncing = false;
  #syncRounds = 0;
  #wasRefusing = false;

  constructor(table: TableId, deps: SyncGroupDeps) {
    this.table = table;
    this.#deps = deps;
    this.#replies = new UncommittedReplies({
      owner: this,
      unsettled: deps.host.leaderships.unsettled,
      clock: deps.clock,
      durations: deps.durations,
      isCommitted: isReplicated,
      onCommitted: confirm,
      isLeased: () => deps.host.lease.isHeld,
    });
    this.#queue = this.#replies.turns;
  }

  get isIdle(): boolean {
    return this.#queue.isEmpty && !this.#replies.isClosed;
  }

  /** The entry that holds up the queue, or undefined if no follower does. */
  get blockingEntry(): BlockingEntry | undefined {
    return this.#queue.findMissing(isReplicated);
  }

  /** Whether the queue has unconfirmed entries of the slot. */
  hasEntriesOf(slot: SyncSlot): boolean {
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
    this.#deps.host.leaderships.unsettled.add(this);
    this.#replies.close("lost");
    void nextTurn().then(() => {
      this.#replies.isClosed = false;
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
    if (this.#replies.isStalled) stop = "stalled";
    else if (this.#isBlocked || this.#queue.sizeBytes >= MAX_UNCOMMITTED_BYTES) stop = "unconfirmed";
    else if (few.size > 0 && (mayLeaveSlot || few.has(this.slots.get(number) as SyncSlot))) stop = "fewFollowers";
    if (stop !== undefined) this.#wasRefusing = true;
    return stop;
  }

  isSettled(): boolean {
    return this.isIdle;
  }

  hold(settle: SettleHeld): void {
    if (this.#replies.hold(settle)) this.advance();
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

  /** Confirms the turns that are synced and replicated, and releases their replies. */
  advance(): void {
    const replies = this.#replies;
    if (replies.advance(this.#syncedTurn)) this.#deps.onConfirmed();
    if (replies.isStalled && this.#queue.isEmpty && !this.#isBlocked) replies.isStalled = false;
    if (this.#wasRefusing && this.#mayWrite) {
      this.#wasRefusing = false;
      this.#deps.host.leaderships.notifyServing();
    }
  }

  /** Called when a follower that holds up the queue is making progress. */
  noteProgress(): void {
    if (!this.hasFailedFollower) this.#replies.noteProgress();
  }

  /** Call this in each heartbeat round. After `limitMs` without progress, it fails the waiting replies and refuses new writes. */
  noteRound(limitMs: number): void {
    const [queue, replies] = [this.#queue, this.#replies];
    if (queue.isEmpty && !this.#isBlocked && !replies.isStalled) {
      replies.noteProgress();
      return;
    }
    // Block on an overdue sync. The liveness probe then shows the stalled disk, and the followers take over.
    if (this.#isSyncing && ++this.#syncRounds * RENEW_MS >= LATE_SYNC_MS && this.#hasOthers)
      this.#deps.host.logSync.syncLate();
    const awaitsDisk = !queue.isCommitted && queue.firstTurn > this.#syncedTurn;
    if (!awaitsDisk && !replies.isStalled && replies.countRound(limitMs)) this.#deps.host.leaderships.notifyServing();
    this.advance();
  }

  get #isBlocked(): boolean {
    return this.hasFailedFollower || this.#withoutMembers.size > 0;
  }

  /** Whether every write that had to wait may run now. Waiting writes also retry by themselves. */
  get #mayWrite(): boolean {
    const hasRoom = this.#queue.sizeBytes < MAX_UNCOMMITTED_BYTES;
    return hasRoom && !this.#replies.isStalled && !this.#isBlocked && this.#withFewFollowers.size === 0;
  }

  get #hasOthers(): boolean {
    return this.slots.values().some(({ wanted }) => wanted.others.length > 0);
  }

  #add(slot: SyncSlot, index: number, sizeBytes: number): void {
    if (!this.#queue.isOpen) this.#deps.host.leaderships.endTurnOf(this);
    this.#replies.add({ slot, index }, sizeBytes);
  }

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

function isReplicated(slot: SyncSlot, index: number): boolean {
  return slot.isReplicated(index);
}

function confirm(ends: ReadonlyMap<SyncSlot, number>): "kept" | "short" {
  let isShort = false;
  for (const [slot, index] of ends) {
    isShort ||= slot.isShort;
    slot.confirm(index);
  }
  return isShort ? "short" : "kept";
}

function include<T>(set: Set<T>, member: T, isIncluded: boolean): void {
  if (isIncluded) set.add(member);
  else set.delete(member);
}
