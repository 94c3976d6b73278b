/**
 * Avoids a log entry for most empty polls, which are reads by a stream consumer that find no entries.
 * Such a poll changes only the consumer's last-seen time. The leader remembers the new time in memory instead of storing it.
 *
 * Invariants
 * 1. A remembered time is less than UNLOGGED_MS after the stored time.
 *    So if it is lost, the time shown is off by at most that much.
 * 2. A remembered time is used only while the stored time is unchanged. No write depends on it, so all replicas stay equal.
 * 3. A key's remembered times are dropped when another stream moves to the key.
 *    Invariant 2 is not enough there, because the new stream's consumer could have the same stored time.
 */

import { present } from "../../base/assert.ts";
import { SharedLimit } from "../../base/shared-limit.ts";

/** A stream read that finds no entries is written to the log if the consumer's stored last-seen time is at least this old. */
export const UNLOGGED_MS = 10_000;
/**
 * The memory limit for consumers' last-poll times, enough for about 20,000 consumers with short names.
 * Once a table has used its share, further polls are written to the log instead.
 */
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
  /** For each stream consumer, its last read that found no entries. The map is ordered from oldest to newest. */
  readonly #polls = new Map<string, Poll>();
  /** An index into `#polls` for `forgetKeys`: "table database" → stream key → the names of that stream's polls. */
  readonly #names = new Map<string, Map<string, Set<string>>>();
  readonly #room = new SharedLimit(MAX_POLL_BYTES);

  /**
   * Records in memory that a consumer's read found no entries.
   * Returns false if the caller must log the read instead, for example because the stored time is too old or memory is full.
   * @param name identifies the consumer on this node.
   */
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

  /**
   * Returns the time of the consumer's last poll. `storedMs` is the time that the stream has stored for the consumer.
   * A later poll that is recorded only in memory takes precedence, unless the stored time has changed since that poll.
   */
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
