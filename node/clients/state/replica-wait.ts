/**
 * One WAIT or WAITAOF of a client, which blocks its connection as BLPOP does. calls/multi-slot/replica-waits.ts asks the leaders.
 *
 * Invariants
 * 1. A wait that ends early is cancelled at all its leaders.
 * 2. After the client has stopped sending, the command is answered only if enough replicas have the writes already.
 *    Otherwise it gets no reply, and the commands behind it do not run (connection/ending.ts).
 */

import type { Clock } from "../../base/clock.ts";
import { type Release, releaseText } from "../../calls/blocking/blocked.ts";
import { UNBLOCK_WAIT_MS } from "../../calls/blocking/blocking-wait.ts";
import { isEnough, type WaitCounts, type WaitLimits, withoutWaiting } from "../../calls/multi-slot/replica-waits.ts";
import type { WaitOutcome } from "../commands/session.ts";

/** Asks the leaders of the client's writes. Once `signal` aborts, it resolves at once, and counts remote leaders as 0. */
type AskLeaders = (limits: WaitLimits, signal: AbortSignal) => Promise<WaitCounts>;

export class ReplicaWait {
  isBlocked: boolean;
  /** No data command is blocked, and no key is awaited. */
  readonly blockedCommand = undefined;
  readonly #clock: Clock;
  #asking = new AbortController();
  #ending: Release | "left" | "closed" | undefined;

  /** @param mayBlock false inside MULTI. */
  constructor(clock: Clock, mayBlock: boolean) {
    this.#clock = clock;
    this.isBlocked = mayBlock;
  }

  async run(limits: WaitLimits, ask: AskLeaders): Promise<WaitOutcome> {
    const counts = await ask(this.isBlocked ? limits : withoutWaiting(limits), this.#asking.signal);
    this.isBlocked = false;
    const ending = this.#ending;
    if (ending === undefined) return counts;
    if (ending === "closed") return undefined;
    if (ending !== "timeout" && ending !== "left") return releaseText(ending);
    // A cancelled request brings no count back from its leader, so ask again.
    this.#asking = new AbortController();
    const timer = this.#clock.after(UNBLOCK_WAIT_MS, () => this.#asking.abort());
    const current = await ask(withoutWaiting(limits), this.#asking.signal).finally(() => timer.cancel());
    return ending === "timeout" || isEnough(current, limits) ? current : undefined;
  }

  /** Ends the wait. `ended` and `silently` both mean that the client has stopped sending (invariant 2). */
  unblock(how: Release | "ended" | "silently"): void {
    if (this.isBlocked) this.#end(how === "ended" || how === "silently" ? "left" : how);
  }

  /** Ends the wait of a connection that was released. */
  close(): void {
    this.#end("closed");
  }

  #end(ending: Release | "left" | "closed"): void {
    this.isBlocked = false;
    this.#ending = ending;
    this.#asking.abort();
  }
}
