/**
 * Withholds the replies of a turn at whose end the node's lease had expired, if they wait for no commit (reply-gate.ts).
 *
 * Invariants
 * 1. A reply is sent only under a valid lease, and only if its slot has had no failover since the command ran.
 * 2. Each reply is either sent or replaced by an error, exactly once. It waits at most `Routes.waitMs`, but a stall of this
 *    node extends that time.
 */

import type { Clock, Timer } from "../../base/clock.ts";
import type { Executors } from "../../shard/executor.ts";
import type { Routes } from "../routes.ts";
import { StallTime } from "../scheduling/stall-time.ts";
import type { Settle } from "../scheduling/turn.ts";
import { type Dependency, isOfWrite, NO_DEPENDENCY, readDependency } from "./dependencies.ts";
import { STALE_READ, UNCONFIRMED_WRITE } from "./refusals.ts";

/** The interval at which held replies are checked for timeouts. */
const RECHECK_MS = 100;

interface Held {
  readonly dependency: Dependency;
  readonly wasTakenOver: () => boolean;
  /** The deadline on the clock of `HeldReplies.#nowMs`, which excludes stalls of this node. */
  deadlineMs: number;
  readonly settle: Settle;
}

export class HeldReplies {
  readonly #clock: Clock;
  readonly #routes: Routes;
  readonly #lease: Executors["lease"];
  #held: Held[] = [];
  /**
   * `#endedEpoch` is the topology epoch at the start of the last finished turn.
   * `#begunEpoch` is the epoch at the start of the current turn.
   */
  #endedEpoch = 0;
  #begunEpoch = 0;
  #timer: Timer | undefined;
  /** Measures this node's stalls while replies are held. Reset when no reply is held any more. */
  #stalls: StallTime | undefined;

  constructor(clock: Clock, routes: Routes, lease: Executors["lease"]) {
    this.#clock = clock;
    this.#routes = routes;
    this.#lease = lease;
  }

  /** Called when a turn is in the log. Returns whether its replies may be sent at once. */
  endTurn(): boolean {
    this.#endedEpoch = this.#begunEpoch;
    this.#begunEpoch = this.#routes.epoch;
    return this.#lease.isHeld;
  }

  /** Withholds a reply until this node has a valid lease again. Call this at the end of the turn that produced the reply. */
  holdForLease(dependency: Dependency, settle: Settle): void {
    if (dependency === NO_DEPENDENCY) {
      settle(undefined);
      return;
    }
    this.#scheduleRecheck();
    const wasTakenOver = this.watchTakeovers(dependency);
    this.#held.push({ dependency, settle, wasTakenOver, deadlineMs: this.#nowMs() + this.#routes.waitMs });
  }

  /** For a reply of the turn that has just ended, returns a check of whether its slot has had a takeover since the command ran. */
  watchTakeovers(dependency: Dependency): () => boolean {
    const { table, slot } = readDependency(dependency);
    const epoch = this.#endedEpoch;
    return () => this.#routes.takeoverEpoch(table, slot) > epoch;
  }

  /** Checks all held replies again. Call this when the topology, the lease or a replica's role has changed. */
  recheck(): void {
    const all = this.#held;
    if (all.length === 0) return;
    const nowMs = this.#nowMs();
    const { isHeld } = this.#lease;
    this.#held = [];
    for (const held of all) {
      const isLost = held.wasTakenOver();
      if (isHeld && !isLost) held.settle(undefined);
      else if (isLost || nowMs >= held.deadlineMs)
        held.settle(isOfWrite(held.dependency) ? UNCONFIRMED_WRITE : STALE_READ);
      else this.#held.push(held);
    }
  }

  #nowMs(): number {
    const nowMs = this.#clock.monotonicMs();
    return this.#stalls?.discount(nowMs) ?? nowMs;
  }

  #scheduleRecheck(): void {
    this.#stalls ??= new StallTime(this.#clock.monotonicMs());
    this.#timer ??= this.#clock.after(RECHECK_MS, () => {
      this.#timer = undefined;
      this.recheck();
      if (this.#held.length > 0) this.#scheduleRecheck();
      else this.#stalls = undefined;
    });
  }
}
