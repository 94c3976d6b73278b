/**
 * Which key space each database of a slot has, and how many records. A slot has no map while it has used database 0 alone.
 *
 * Invariants
 * 1. No two databases have the same key space. A key space that no database has is abandoned: its records wait for the collector.
 * 2. The key spaces follow from the slot's log alone, never from counts, which the expirer changes at its own pace. A replay
 *    must store each record where the first run did, since a batch of that run may have reached the database.
 */

import { DATABASE_COUNT, INTERNAL_DATABASE, type Keyspace, type SlotDatabases } from "../../meta/tables/databases.ts";

/** In place of the database of an abandoned key space. */
export const NO_DATABASE = -1;

const ALL = Array.from({ length: INTERNAL_DATABASE + 1 }, (_, database) => database);

export class DatabaseMap {
  /** These three are indexed by database. */
  readonly keyspaces: Keyspace[];
  readonly keyCounts: number[];
  readonly expiringCounts: number[];
  #nextKeyspace: Keyspace;

  constructor({ nextKeyspace, states }: SlotDatabases) {
    this.keyspaces = states.map(({ keyspace }) => keyspace);
    this.keyCounts = states.map(({ keyCount }) => keyCount);
    this.expiringCounts = states.map(({ expiringCount }) => expiringCount);
    this.#nextKeyspace = nextKeyspace;
  }

  /** The first map of a slot that has these records: each database has the key space of its own number. */
  static first({ keyCount, expiringCount }: { keyCount: number; expiringCount: number }): DatabaseMap {
    const states = ALL.map((keyspace) =>
      keyspace === 0 ? { keyspace, keyCount, expiringCount } : { keyspace, keyCount: 0, expiringCount: 0 },
    );
    return new DatabaseMap({ nextKeyspace: states.length, states });
  }

  /** Records of the databases that clients see. */
  get visibleCount(): number {
    return this.keyCounts.reduce((sum, count, database) => (database < DATABASE_COUNT ? sum + count : sum), 0);
  }

  /** Records of all databases. */
  get keptCount(): number {
    return this.visibleCount + (this.keyCounts[INTERNAL_DATABASE] as number);
  }

  databaseOf(keyspace: Keyspace): number {
    return this.keyspaces.indexOf(keyspace);
  }

  /** Counts a change of a record, unless its key space is abandoned. */
  count(keyspace: Keyspace, keyDelta: number, expiringDelta: number): void {
    const database = this.databaseOf(keyspace);
    if (database === NO_DATABASE) return;
    this.keyCounts[database] = (this.keyCounts[database] as number) + keyDelta;
    this.expiringCounts[database] = (this.expiringCounts[database] as number) + expiringDelta;
  }

  /** Gives the database an empty key space. Numbers come round after 2^32 flushes, long after the collector has emptied them. */
  flush(database: number): void {
    let keyspace = this.#nextKeyspace;
    while (this.databaseOf(keyspace) !== NO_DATABASE) keyspace = (keyspace + 1) >>> 0;
    this.#nextKeyspace = (keyspace + 1) >>> 0;
    this.keyspaces[database] = keyspace;
    this.keyCounts[database] = 0;
    this.expiringCounts[database] = 0;
  }

  swap(one: number, other: number): void {
    for (const column of [this.keyspaces, this.keyCounts, this.expiringCounts]) {
      [column[one], column[other]] = [column[other] as number, column[one] as number];
    }
  }

  toRecord(): SlotDatabases {
    const states = this.keyspaces.map((keyspace, database) => ({
      keyspace,
      keyCount: Math.max(0, this.keyCounts[database] as number),
      expiringCount: Math.max(0, this.expiringCounts[database] as number),
    }));
    return { nextKeyspace: this.#nextKeyspace, states };
  }
}
