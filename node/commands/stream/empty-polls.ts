/**
 * When consumers last polled in vain, kept in the leader's memory so that most such polls need no entry in the log.
 *
 * Invariants
 * 1. A time here is less than UNLOGGED_MS after the consumer's stored time, so forgetting it costs at most that much.
 * 2. It counts only while that stored time is unchanged. No write depends on it, so all replicas stay equal.
 */

import { SharedLimit } from "../../base/shared-limit.ts";

/** An empty poll is logged if the consumer's stored time is at least this old. */
export const UNLOGGED_MS = 10_000;
/** About 20,000 consumers with short names. The polls beyond a table's share are logged. */
export const MAX_POLL_BYTES = 4 * 1024 * 1024;
/** Counted for a consumer beside its name. */
const POLL_BYTES = 150;

interface Poll {
  readonly table: number;
  readonly storedMs: number;
  readonly polledMs: number;
}

export class EmptyPolls {
  /** The consumer that polled longest ago comes first. */
  readonly #polls = new Map<string, Poll>();
  readonly #room = new SharedLimit(MAX_POLL_BYTES);

  /** Remembers a poll. False if it has to be logged instead. @param name identifies the consumer on this node. */
  note(name: string, poll: Poll): boolean {
    const ageMs = poll.polledMs - poll.storedMs;
    if (ageMs < 0 || ageMs >= UNLOGGED_MS) return false;
    this.#forget(name);
    if (!this.#makeRoom(name.length + POLL_BYTES, poll)) return false;
    this.#polls.set(name, poll);
    this.#room.add(poll.table, name.length + POLL_BYTES);
    return true;
  }

  /** The time of the consumer's last attempt, given the stored one. */
  lastAttemptMs(name: string, storedMs: number): number {
    const poll = this.#polls.get(name);
    return poll?.storedMs === storedMs ? poll.polledMs : storedMs;
  }

  /** Forgets only consumers that have stopped polling. */
  #makeRoom(sizeBytes: number, { table, polledMs: nowMs }: Poll): boolean {
    while (!this.#room.hasRoom(table, sizeBytes)) {
      const [name, oldest] = this.#polls.entries().next().value ?? [];
      if (name === undefined || oldest === undefined || nowMs - oldest.polledMs < UNLOGGED_MS) return false;
      this.#forget(name);
    }
    return true;
  }

  #forget(name: string): void {
    const poll = this.#polls.get(name);
    if (poll === undefined) return;
    this.#polls.delete(name);
    this.#room.add(poll.table, -name.length - POLL_BYTES);
  }
}
