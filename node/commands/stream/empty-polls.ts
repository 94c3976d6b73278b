/**
 * Keeps the time of each stream consumer's last empty poll in the leader's memory, so that most empty polls need no log entry.
 *
 * Invariants
 * 1. A remembered time is less than UNLOGGED_MS after the consumer's stored time. Losing it causes at most that much error.
 * 2. A remembered time is used only while the stored time is unchanged. No write depends on it, so all replicas stay equal.
 * 3. A key's polls are forgotten when another value moves to the key.
 *    A consumer of the new stream could have the same stored time.
 */

import { present } from "../../base/assert.ts";
import { SharedLimit } from "../../base/shared-limit.ts";

/** An empty poll is logged if the consumer's stored time is at least this old. */
export const UNLOGGED_MS = 10_000;
/** The memory for remembered polls, enough for about 20,000 consumers with short names. Polls beyond a table's share are logged. */
export const MAX_POLL_BYTES = 4 * 1024 * 1024;
/** The memory charged per consumer, in addition to its name. */
const POLL_BYTES = 150;

interface Place {
  readonly table: number;
  readonly database: number;
}

interface Poll extends Place {
  readonly key: string;
  readonly storedMs: number;
  readonly polledMs: number;
}

function databaseNameOf({ table, database }: Place): string {
  return `${table} ${database}`;
}

export class EmptyPolls {
  /** The last empty poll of each consumer, oldest first. */
  readonly #polls = new Map<string, Poll>();
  /** The names in `#polls`, by table and database, and then by key. */
  readonly #names = new Map<string, Map<string, Set<string>>>();
  readonly #room = new SharedLimit(MAX_POLL_BYTES);

  /** Remembers a poll. Returns false if it has to be logged instead. @param name identifies the consumer on this node. */
  note(name: string, poll: Poll): boolean {
    const ageMs = poll.polledMs - poll.storedMs;
    if (ageMs < 0 || ageMs >= UNLOGGED_MS) return false;
    this.#forget(name);
    if (!this.#makeRoom(name.length + POLL_BYTES, poll)) return false;
    this.#polls.set(name, poll);
    const byKey = this.#names.getOrInsertComputed(databaseNameOf(poll), () => new Map());
    byKey.getOrInsertComputed(poll.key, () => new Set()).add(name);
    this.#room.add(poll.table, name.length + POLL_BYTES);
    return true;
  }

  /** Forgets the polls of one key, or without a key those of the whole database. */
  forgetKeys(place: Place, key?: Buffer): void {
    const byKey = this.#polls.size > 0 ? this.#names.get(databaseNameOf(place)) : undefined;
    if (byKey === undefined) return;
    const sets = key === undefined ? byKey.values() : [byKey.get(key.toString("latin1")) ?? []];
    for (const names of sets) for (const name of names) this.#forget(name);
  }

  /** Returns the time of the consumer's last poll: the remembered time if it is still valid, and otherwise `storedMs`. */
  lastAttemptMs(name: string, storedMs: number): number {
    const poll = this.#polls.get(name);
    return poll?.storedMs === storedMs ? poll.polledMs : storedMs;
  }

  /** Makes room by evicting consumers that have not polled for UNLOGGED_MS. Returns false if that is not enough. */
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
    const byKey = present(this.#names.get(databaseNameOf(poll)), "the keys of a poll's database");
    const names = present(byKey.get(poll.key), "the polls of a key");
    names.delete(name);
    if (names.size === 0) byKey.delete(poll.key);
    if (byKey.size === 0) this.#names.delete(databaseNameOf(poll));
    this.#room.add(poll.table, -name.length - POLL_BYTES);
  }
}
