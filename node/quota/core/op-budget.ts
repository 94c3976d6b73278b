/**
 * One node's part of a table's `maxOpsPerSecond` (docs/decisions/0040-quotas.md). Pure.
 *
 * Every node keeps a copy of one balance: the limit fills it, and the commands of all nodes drain it. A node gets tokens at a
 * rate that is proportional to the balance and to its share of the waiting connections. So the balance settles where the
 * cluster's rate equals the limit, wherever the load is.
 */

import { assert } from "../../base/assert.ts";

/**
 * In the steady state, the balance holds this many seconds of commands.
 * Reports between nodes must arrive much faster, or the rate would oscillate.
 */
const SETTLE_SECONDS = 0.25;
/** Small limits need a balance of a few commands. */
const LEAST_BALANCE = 4;
/** Lets busy nodes make up for the shares that others leave unused. */
const HEADROOM = 1.25;
/** After an idle period, this many seconds' worth of commands may run in one burst. */
const BURST_SECONDS = 0.05;
const LEAST_BURST = 2;
/** Caps the debt, so that the commands of one script cannot block the table's clients for longer than this. */
const MAX_DEBT_SECONDS = 5;
/** Nodes compare their copies of the balance by its mean over this period. That evens out the effect of reports in flight. */
const MEAN_SECONDS = 1;
/** The fraction of the difference from the other nodes' balance that one call of `converge` removes. */
const CONVERGENCE = 0.1;
/** A report is due as soon as the unreported commands amount to this many seconds of the limit. */
const REPORT_SECONDS = 0.02;

export class OpBudget {
  readonly limit: number;
  /** The mean number of throttled connections here, and at all other nodes together. */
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

  /** Whole tokens that can be taken, as of the last `advance`. */
  get available(): number {
    return this.isInDebt ? 0 : Math.floor(this.#tokens);
  }

  get hasUnreported(): boolean {
    return this.#unreportedCount > 0;
  }

  get isReportDue(): boolean {
    return this.#unreportedCount >= REPORT_SECONDS * this.limit;
  }

  /** How far the mean balance is below its maximum, as the milliseconds that it takes to refill at the limit's rate. */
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
   * Moves this node's balance towards that of the other nodes. The copies drift apart when a node starts or stalls.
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
