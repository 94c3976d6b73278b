/**
 * Decides when a node in a large cluster may skip a heartbeat
 * or a request for a lease vote on an idle link (docs/decisions/0020-peer-links.md#idle-links). Pure.
 * Skipping a request can only shorten a lease, so no rule here affects safety. A round is one heartbeat interval (RENEW_MS).
 *
 * Invariant: each link gets a request at least every IDLE_ROUNDS rounds.
 * It gets one in every round while it carries other traffic, or while the last request is unanswered.
 */

import { GRANT_MS, RENEW_MS } from "../../meta/lease-rules.ts";
import type { Channel } from "../channel.ts";

/** A cluster with at most this many nodes never skips heartbeats, even on idle links. */
export const FULL_RATE_NODES = 12;
/**
 * An idle link gets a request at least once in this many heartbeat rounds.
 * That is often enough to renew a lease vote before it expires, and to keep the manager from suspecting the peer.
 */
export const IDLE_ROUNDS = GRANT_MS / RENEW_MS - 1;
/**
 * A request is not skipped if the previous one is this old. Counting rounds is not enough,
 * because rounds run late on a busy thread.
 */
const MAX_AGE_MS = (IDLE_ROUNDS - 1) * RENEW_MS + RENEW_MS / 3;

/** The schedule of one kind of request on one link. */
export class IdleSchedule {
  #round: number;
  #askedMs = Number.NEGATIVE_INFINITY;
  #workCount: number | undefined;
  #isAnswered = false;
  #isWanted = false;

  /** @param phase staggers the requests. Give each link the next number, so that idle links do not all send in the same round. */
  constructor(phase: number) {
    this.#round = phase;
  }

  /** Advances the schedule by one heartbeat round. Returns whether this round's request may be skipped. */
  nextRound(channel: Pick<Channel, "workCount">, nowMs: number): boolean {
    const isIdle = channel.workCount === this.#workCount && !this.#isWanted;
    const isDue = ++this.#round % IDLE_ROUNDS === 0 || nowMs - this.#askedMs >= MAX_AGE_MS;
    this.#workCount = channel.workCount;
    this.#isWanted = false;
    return isIdle && !isDue && this.#isAnswered;
  }

  noteAsked(nowMs: number): void {
    this.#askedMs = nowMs;
    this.#isAnswered = false;
  }

  /** Records that the peer has answered the latest request. Until then, no request is skipped. */
  noteAnswered(): void {
    this.#isAnswered = true;
  }

  /** Forces a request in the next round. */
  want(): void {
    this.#isWanted = true;
  }
}
