/**
 * Holds a leader's replies until their turns are committed and the leader has its lease. Synchronous and consistent tables use it.
 *
 * Invariants
 * 1. Replies leave in the order of their arrival, and only under the lease.
 * 2. The owner is in `unsettled` while it has uncommitted turns or held replies.
 * 3. Waiting is counted in heartbeat rounds and not by the clock, so that a stall of this node is not blamed on other nodes.
 */

import type { Clock } from "../base/clock.ts";
import type { DurationHistogram } from "../base/durations.ts";
import { RENEW_MS } from "../meta/lease-rules.ts";
import type { Leadership, SettleHeld, Verdict } from "../shard/replica/leaderships.ts";
import { CommitQueue, type JudgeTurn } from "./core/commit-queue.ts";

export interface UncommittedRepliesDeps<Slot> {
  readonly owner: Leadership;
  readonly unsettled: Set<Leadership>;
  readonly clock: Clock;
  /** Gets the time that each turn has waited for its commit. */
  readonly durations: DurationHistogram;
  readonly isCommitted: (slot: Slot, index: number) => boolean;
  /** Records that a turn is committed. */
  readonly onCommitted: JudgeTurn<Slot>;
  /** Whether no other leader can exist now. */
  readonly isLeased: () => boolean;
}

export class UncommittedReplies<Slot = number> {
  readonly turns = new CommitQueue<Slot>();
  /** Set when nothing was committed for too long. Replies then fail instead of waiting, until the owner clears it. */
  isStalled = false;
  /** Whether every reply fails at once, because the leader has lost entries or its term. */
  isClosed = false;
  readonly #deps: UncommittedRepliesDeps<Slot>;
  #waitedRounds = 0;

  constructor(deps: UncommittedRepliesDeps<Slot>) {
    this.#deps = deps;
  }

  add(entry: { readonly slot: Slot; readonly index: number }, sizeBytes: number): void {
    if (!this.turns.isOpen) this.#deps.unsettled.add(this.#deps.owner);
    this.turns.add(entry, sizeBytes, this.#nowMs);
  }

  /** Holds a reply until all entries so far are committed. Returns true if it waits only for the lease. Call `advance` then. */
  hold(settle: SettleHeld): boolean {
    const { turns } = this;
    if (this.isClosed || (this.isStalled && !turns.isEmpty)) {
      settle("lost");
      return false;
    }
    turns.wait(settle);
    if (turns.isCommitted) this.#deps.unsettled.add(this.#deps.owner);
    return turns.isCommitted;
  }

  /** Commits the turns that are due, up to the one numbered `lastTurn`, and releases the replies. Returns whether it committed any. */
  advance(lastTurn = Number.POSITIVE_INFINITY): boolean {
    const { turns } = this;
    const { clock, durations, isCommitted, onCommitted, isLeased, unsettled, owner } = this.#deps;
    let hasCommitted = false;
    for (let { sinceMs } = turns; sinceMs !== undefined && turns.firstTurn <= lastTurn; sinceMs = turns.sinceMs) {
      if (turns.takeCommitted(isCommitted, onCommitted) === undefined) break;
      durations.add(clock.monotonicMs() - sinceMs);
      this.#waitedRounds = 0;
      hasCommitted = true;
    }
    if (turns.hasReady && isLeased()) turns.releaseReady();
    if (turns.isEmpty && !this.isClosed) unsettled.delete(owner);
    return hasCommitted;
  }

  /** Starts the count of `countRound` again. */
  noteProgress(): void {
    this.#waitedRounds = 0;
  }

  /** Counts a heartbeat round without progress. After `limitMs` of them, it stalls, fails the waiting replies and returns true. */
  countRound(limitMs: number): boolean {
    if (++this.#waitedRounds * RENEW_MS < limitMs) return false;
    this.isStalled = true;
    this.turns.settleAll("lost");
    return true;
  }

  /** Settles the waiting replies with `verdict`. Later replies fail. */
  close(verdict: Verdict): void {
    this.isClosed = true;
    this.turns.settleAll(verdict);
  }

  readonly #nowMs = (): number => this.#deps.clock.monotonicMs();
}
