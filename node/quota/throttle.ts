/**
 * Enforces a table's `maxOpsPerSecond` by making its connections wait.
 *
 * Invariants
 * 1. Waiting connections are served in order of arrival. Each may run the same number of commands, however long its pipeline is.
 * 2. A connection is in the queue at most once, so the queue is never longer than the number of clients.
 */

import { assert } from "../base/assert.ts";
import type { Clock, Timer } from "../base/clock.ts";
import type { ThrottledClient } from "../calls/table-limits.ts";
import type { NodeId } from "../meta/ids.ts";
import type { QuotaMessage } from "../wire/bus/quota.ts";
import { OpBudget } from "./core/op-budget.ts";

/** The bounds of the pause between two rounds that grant tokens to waiting connections. */
const ROUND_MS = { least: 4, most: 50 };
/** The maximum number of waiting connections to wake at a time. This keeps each round of wake-ups within a few milliseconds. */
const ROUND_CLIENTS = 512;
/** A node that has not reported for this long is assumed to have no waiting connections. */
const SILENCE_MS = 500;
/** `isThrottling` stays true for this long after the last time that a connection had to wait. */
const THROTTLED_MS = 5000;
const RATE_PERIOD_MS = 1000;
const MAX_U32 = 2 ** 32 - 1;

export interface ThrottleCounts {
  opCount: number;
  /** The total time during which at least one connection was waiting. */
  throttledMs: number;
}

export interface ThrottleDeps {
  readonly clock: Clock;
  readonly counts: ThrottleCounts;
  readonly reportSoon: () => void;
}

export class Throttle {
  /** How many commands of this table ran on this node in the last full second. */
  opsPerSecond = 0;
  readonly #budget: OpBudget;
  readonly #deps: ThrottleDeps;
  readonly #waiting = new Set<ThrottledClient>();
  /** For each connection, how many more commands it has been allowed to run. Unused grants expire at the next `tick`. */
  readonly #grants = new Map<ThrottledClient, number>();
  readonly #peers = new Map<NodeId, { readonly waiting: number; readonly debtMs: number; readonly atMs: number }>();
  #timer: Timer | undefined;
  #roundMs = 0;
  /**
   * True while waiting connections are being given their tokens and woken.
   * Meanwhile, no connection may take extra tokens. Otherwise the first one to wake would get all the leftover tokens too.
   */
  #isGranting = false;
  #tickMs: number;
  /** The sum of all connections' waiting times since the last `tick`. */
  #waitedMs = 0;
  #lastWaitMs = Number.NEGATIVE_INFINITY;
  #rateFrom: { readonly atMs: number; readonly opCount: number };

  constructor(limit: number, deps: ThrottleDeps) {
    this.#deps = deps;
    this.#tickMs = deps.clock.monotonicMs();
    this.#budget = new OpBudget(limit, this.#tickMs);
    this.#rateFrom = { atMs: this.#tickMs, opCount: deps.counts.opCount };
  }

  get limit(): number {
    return this.#budget.limit;
  }

  get isThrottling(): boolean {
    return this.#deps.clock.monotonicMs() - this.#lastWaitMs < THROTTLED_MS;
  }

  /** Whether the other nodes need a report. */
  get hasUnreported(): boolean {
    return this.#budget.hasUnreported || this.#budget.ownWaiting > 0;
  }

  admits(client: ThrottledClient): boolean {
    const budget = this.#budget;
    if (this.#grants.has(client) && !budget.isInDebt) return true;
    if (this.#waiting.size === 0 && !this.#isGranting) {
      if (budget.available === 0) budget.advance(this.#deps.clock.monotonicMs());
      if (budget.available > 0) return true;
    }
    this.#waiting.add(client);
    this.#scheduleRound();
    return false;
  }

  charge(client: ThrottledClient): void {
    const granted = this.#grants.get(client);
    if (granted === undefined) this.#budget.take(1);
    else if (granted > 1) this.#grants.set(client, granted - 1);
    else this.#grants.delete(client);
    this.spend(1);
  }

  /**
   * Charges `count` executed commands to the budget. Commands inside a script never wait, so they can overdraw it.
   * Later commands then wait until it has refilled.
   */
  spend(count: number): void {
    this.#deps.counts.opCount += count;
    this.#budget.spend(count);
    if (this.#budget.isReportDue) this.#deps.reportSoon();
  }

  tick(nowMs: number): void {
    assert(this.#waiting.size === 0 || this.#timer !== undefined, "a round is due while a connection waits");
    const budget = this.#budget;
    budget.advance(nowMs);
    for (const client of this.#grants.keys()) this.#revoke(client);
    const waiting = (budget.ownWaiting + this.#waitedMs / Math.max(1, nowMs - this.#tickMs)) / 2;
    budget.ownWaiting = waiting < 0.01 ? 0 : waiting;
    this.#waitedMs = 0;
    this.#tickMs = nowMs;
    this.#sumPeers(nowMs);
    const debtSumMs = this.#peers.values().reduce((sum, { debtMs }) => sum + debtMs, 0);
    if (this.#peers.size > 0) budget.converge(debtSumMs / this.#peers.size);
    const { opCount } = this.#deps.counts;
    if (nowMs - this.#rateFrom.atMs < RATE_PERIOD_MS) return;
    this.opsPerSecond = (1000 * (opCount - this.#rateFrom.opCount)) / (nowMs - this.#rateFrom.atMs);
    this.#rateFrom = { atMs: nowMs, opCount };
  }

  takeReport(): Pick<QuotaMessage, "opCount" | "waiting" | "debtMs"> {
    const budget = this.#budget;
    budget.advance(this.#deps.clock.monotonicMs());
    const opCount = Math.min(MAX_U32, budget.takeUnreported());
    return { opCount, waiting: Math.round(100 * budget.ownWaiting), debtMs: budget.debtMs };
  }

  noteReport(from: NodeId, { opCount, waiting, debtMs }: QuotaMessage): void {
    const nowMs = this.#deps.clock.monotonicMs();
    this.#budget.advance(nowMs);
    this.#budget.drain(opCount);
    if (opCount > 0 || waiting > 0) this.#peers.set(from, { waiting: waiting / 100, debtMs, atMs: nowMs });
    this.#sumPeers(nowMs);
  }

  /** Call this when the limit is removed or changed. It wakes the waiting connections, which then ask for admission again. */
  stop(): void {
    this.#timer?.cancel();
    const waiting = [...this.#waiting];
    this.#waiting.clear();
    queueMicrotask(() => {
      for (const client of waiting) client.wake();
    });
  }

  #sumPeers(nowMs: number): void {
    this.#budget.otherWaiting = 0;
    for (const [node, { waiting, atMs }] of this.#peers) {
      if (nowMs - atMs > SILENCE_MS) this.#peers.delete(node);
      else this.#budget.otherWaiting += waiting;
    }
  }

  #scheduleRound(): void {
    if (this.#timer !== undefined) return;
    const { clock } = this.#deps;
    this.#roundMs = clock.monotonicMs();
    const pauseMs = Math.min(ROUND_MS.most, Math.max(ROUND_MS.least, 500 / this.limit));
    this.#timer = clock.after(pauseMs, () => this.#runRound());
  }

  #runRound(): void {
    const nowMs = this.#deps.clock.monotonicMs();
    this.#timer = undefined;
    this.#lastWaitMs = nowMs;
    this.#deps.counts.throttledMs += nowMs - this.#roundMs;
    this.#waitedMs += this.#waiting.size * (nowMs - this.#roundMs);
    this.#budget.advance(nowMs);
    // Repeat while tokens are left, because a closed connection returns its grant unused.
    for (let leftCount = Math.min(ROUND_CLIENTS, this.#waiting.size); leftCount > 0 && this.#budget.available > 0;) {
      leftCount -= this.#grant(Math.min(leftCount, this.#budget.available));
    }
    if (this.#waiting.size > 0) this.#scheduleRound();
  }

  /** Divides the tokens among the first `count` waiting connections. Returns `count`. */
  #grant(count: number): number {
    const tokens = Math.floor(this.#budget.available / count);
    const clients = this.#waiting.values().take(count).toArray();
    assert(
      tokens >= 1 && !this.#isGranting,
      "a round gives each of its connections a token, and has no round inside it",
    );
    for (const client of clients) {
      this.#waiting.delete(client);
      this.#revoke(client);
      this.#grants.set(client, tokens);
      this.#budget.take(tokens);
    }
    assert(this.#budget.available >= 0, "grants take no more tokens than the budget has");
    this.#isGranting = true;
    for (const client of clients) {
      client.wake();
      if (this.#grants.get(client) === tokens) this.#revoke(client);
    }
    this.#isGranting = false;
    return count;
  }

  #revoke(client: ThrottledClient): void {
    this.#budget.take(-(this.#grants.get(client) ?? 0));
    this.#grants.delete(client);
  }
}
