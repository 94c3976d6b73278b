/**
 * Computes how many commands one node may run under a table's `maxOpsPerSecond` (docs/decisions/0040-quotas.md#shared-use-and-sampled-eviction). Pure.
 *
 * The table has one budget of commands, the balance, of which every node keeps a copy.
 * The balance grows by `limit` per second, and each command on any node reduces it by one.
 * A node needs a token to run a command.
 * It gains tokens at a rate proportional to the balance and to its share of all waiting connections.
 * So if the cluster runs too many commands, the balance falls and all nodes slow down, until their total rate equals the limit.
 */

import { assert } from "../../base/assert.ts";

/**
 * Under steady load at the limit, the shared command budget settles at `limit * SETTLE_SECONDS` commands.
 * Reports between nodes must take much less than this time, or the command rate would oscillate.
 */
const SETTLE_SECONDS = 0.25;
/** The minimum steady balance, in commands. With a very low limit, `limit * SETTLE_SECONDS` could be less than one command. */
const LEAST_BALANCE = 4;
/** The balance may grow to this multiple of its steady value. Busy nodes then get more tokens when other nodes do not use theirs. */
const HEADROOM = 1.25;
/** After an idle period, this many seconds' worth of commands may run in one burst. */
const BURST_SECONDS = 0.05;
const LEAST_BURST = 2;
/**
 * Limits how far the balance can go below zero, in seconds' worth of commands.
 * A script can run far more commands than the budget has left. The table's clients then wait at most this long for it to recover.
 */
const MAX_DEBT_SECONDS = 5;
/**
 * Each node averages its remaining command budget over this period, and the nodes compare those averages.
 * The momentary values would differ merely because reports are in flight.
 */
const MEAN_SECONDS = 1;
/** Each call of `converge` closes this fraction of the gap between this node's balance and the other nodes' balance. */
const CONVERGENCE = 0.1;
/** A node reports its command count to the other nodes once it has `limit * REPORT_SECONDS` unreported commands. */
const REPORT_SECONDS = 0.02;

export class OpBudget {
  readonly limit: number;
  /** The average number of connections that wait for the rate limit: `ownWaiting` on this node, and `otherWaiting` on all others. */
  ownWaiting = 0;
  otherWaiting = 0;
  readonly #settleSeconds: number;
  readonly #maxBalance: number;
  readonly #maxTokens: number;
  #balance: number;
  #meanBalance: number;
  #tokens: number;
  #unreportedCount = 0;
  #atMs: number;

  constructor(limit: number, nowMs: number) {
    this.limit = limit;
    this.#settleSeconds = Math.max(SETTLE_SECONDS, LEAST_BALANCE / limit);
    this.#maxBalance = HEADROOM * limit * this.#settleSeconds;
    this.#maxTokens = Math.max(LEAST_BURST, BURST_SECONDS * limit);
    this.#balance = this.#meanBalance = this.#maxBalance;
    this.#tokens = this.#maxTokens;
    this.#atMs = nowMs;
  }

  /** Whether the balance is used up. No command runs then, not even with a token that was taken earlier. */
  get isInDebt(): boolean {
    return this.#balance <= 0;
  }

  /** How many commands may run now, at one token each. Call `advance` first to refill the tokens. */
  get available(): number {
    return this.isInDebt ? 0 : Math.floor(this.#tokens);
  }

  get hasUnreported(): boolean {
    return this.#unreportedCount > 0;
  }

  get isReportDue(): boolean {
    return this.#unreportedCount >= REPORT_SECONDS * this.limit;
  }

  /**
   * How long the average balance would take to refill to its maximum if no commands ran.
   * Nodes exchange this to compare their balances.
   */
  get debtMs(): number {
    return Math.max(0, Math.round((1000 * (this.#maxBalance - this.#meanBalance)) / this.limit));
  }

  advance(nowMs: number): void {
    const seconds = (nowMs - this.#atMs) / 1000;
    this.#atMs = nowMs;
    this.#balance = Math.min(this.#maxBalance, this.#balance + this.limit * seconds);
    this.#meanBalance += (this.#balance - this.#meanBalance) * Math.min(1, seconds / MEAN_SECONDS);
    const weight = Math.max(1, this.ownWaiting);
    const rate = ((Math.max(0, this.#balance) / this.#settleSeconds) * weight) / (weight + this.otherWaiting);
    this.#tokens = Math.min(this.#maxTokens, this.#tokens + rate * seconds);
    assert(rate <= (1 + 1e-9) * HEADROOM * this.limit, "no node gets tokens faster than the limit and its headroom");
  }

  /** Takes tokens, or gives unused ones back with a negative count. */
  take(count: number): void {
    this.#tokens = Math.min(this.#maxTokens, this.#tokens - count);
  }

  /** Charges commands that ran on this node, and counts them for the next report. */
  spend(count: number): void {
    this.#unreportedCount += count;
    this.drain(count);
  }

  takeUnreported(): number {
    const count = this.#unreportedCount;
    this.#unreportedCount = 0;
    return count;
  }

  /**
   * Moves this node's `#balance` towards the other nodes' values.
   * Each node keeps its own copy of the table's command budget, and the copies drift apart when a node starts or stalls.
   * @param debtMs the mean `debtMs` of the other busy nodes.
   */
  converge(debtMs: number): void {
    const change = CONVERGENCE * (this.#maxBalance - (debtMs * this.limit) / 1000 - this.#meanBalance);
    this.#balance += change;
    this.#meanBalance += change;
  }

  /** Subtracts commands from the balance, whichever node ran them. */
  drain(count: number): void {
    this.#balance = Math.max(-MAX_DEBT_SECONDS * this.limit, this.#balance - count);
  }
}
