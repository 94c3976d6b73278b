/**
 * When a large cluster skips a heartbeat or a request for a read grant on an idle link (docs/decisions/0067-idle-links.md). Pure.
 * Skipping a request can only shorten a lease, so no rule here affects safety.
 *
 * Invariant: a link is asked at least every IDLE_ROUNDS rounds, and in every round while it carries work or owes an answer.
 */

import { GRANT_MS, RENEW_MS } from "../../meta/lease-rules.ts";
import { IDLE_LINKS_VERSION } from "../../wire/protocol-version.ts";
import type { Channel } from "../channel.ts";

/** A cluster of at most this many nodes skips nothing. */
export const FULL_RATE_NODES = 12;
/**
 * The most rounds between two requests on an idle link. A grant is then still renewed before it expires, and before the manager
 * considers the peer quiet.
 */
export const IDLE_ROUNDS = GRANT_MS / RENEW_MS - 1;
/** A request is repeated at this age regardless of the round count, because rounds run late on a busy thread. */
const MAX_AGE_MS = (IDLE_ROUNDS - 1) * RENEW_MS + RENEW_MS / 3;

export function maySkipOn(channel: Pick<Channel, "version">): boolean {
  return (channel.version ?? IDLE_LINKS_VERSION) >= IDLE_LINKS_VERSION;
}

/** The schedule of one kind of request on one link. */
export class IdleSchedule {
  #round: number;
  #askedMs = Number.NEGATIVE_INFINITY;
  #workCount: number | undefined;
  #isAnswered = false;
  #isWanted = false;

  /** @param phase links with consecutive phases are asked in different rounds. */
  constructor(phase: number) {
    this.#round = phase;
  }

  /** Whether this round may skip the request. To be called once in each round. */
  nextRound(channel: Pick<Channel, "version" | "workCount">, nowMs: number): boolean {
    const isIdle = channel.workCount === this.#workCount && !this.#isWanted;
    const isDue = ++this.#round % IDLE_ROUNDS === 0 || nowMs - this.#askedMs >= MAX_AGE_MS;
    this.#workCount = channel.workCount;
    this.#isWanted = false;
    return isIdle && !isDue && this.#isAnswered && maySkipOn(channel);
  }

  noteAsked(nowMs: number): void {
    this.#askedMs = nowMs;
    this.#isAnswered = false;
  }

  /** The latest request was answered. */
  noteAnswered(): void {
    this.#isAnswered = true;
  }

  /** Forces a request in the next round. */
  want(): void {
    this.#isWanted = true;
  }
}
