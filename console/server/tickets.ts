/**
 * Tickets are random secrets that each map to a value. They serve as link tokens, sessions and confirmations.
 * Invariants: at most `limit` tickets are valid, and the least recently used is evicted first.
 * Tickets are looked up by their hash, so timing reveals nothing about a valid secret.
 */

import { randomHex, sha256 } from "../../node/base/auth/mac.ts";
import type { Clock } from "../../node/base/clock.ts";

const SECRET_BYTES = 24;

export interface TicketRules {
  readonly limit: number;
  /** How long a ticket is valid. By default, it does not expire. */
  readonly lifeMs?: number;
}

export class Tickets<T> {
  readonly #rules: TicketRules;
  readonly #clock: Clock;
  readonly #entries = new Map<string, { readonly value: T; readonly untilMs: number }>();

  constructor(rules: TicketRules, clock: Clock) {
    this.#rules = rules;
    this.#clock = clock;
  }

  issue(value: T): string {
    const { limit, lifeMs = Number.POSITIVE_INFINITY } = this.#rules;
    const secret = randomHex(SECRET_BYTES);
    this.#entries.set(sha256(secret), { value, untilMs: this.#clock.monotonicMs() + lifeMs });
    for (const hash of this.#entries.keys()) if (this.#entries.size > limit) this.#entries.delete(hash);
    return secret;
  }

  /** Returns the value of a valid ticket, which stays valid. */
  find(secret: string): T | undefined {
    const entry = this.#remove(secret);
    if (entry !== undefined) this.#entries.set(sha256(secret), entry);
    return entry?.value;
  }

  /** Returns the value of a valid ticket, and invalidates the ticket. */
  redeem(secret: string): T | undefined {
    return this.#remove(secret)?.value;
  }

  #remove(secret: string) {
    const hash = sha256(secret);
    const entry = this.#entries.get(hash);
    this.#entries.delete(hash);
    return entry !== undefined && this.#clock.monotonicMs() < entry.untilMs ? entry : undefined;
  }
}
