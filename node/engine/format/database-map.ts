/**
 * Maps each numbered database of a slot to its key space and its record counts. A slot that has used only database 0 has no map.
 *
 * Invariants
 * 1. No two databases share a key space. A key space without a database is abandoned, and the collector removes its records.
 * 2. A replay of the log chooses the same key spaces as the first execution, whose records may already be stored.
 *    So the choice depends only on the log. It must not depend on key counts, which the expirer changes without log entries.
 */

import { DATABASE_COUNT, INTERNAL_DATABASE, type Keyspace, type SlotDatabases } from "../../meta/tables/databases.ts";

/** The database number that `databaseOf` returns for an abandoned key space. */
export const NO_DATABASE = -1;

const ALL = Array.from({ length: INTERNAL_DATABASE + 1 }, (_, database) => database);

export class DatabaseMap {
  /** Each database's key space, number of keys, and number of keys with an expiry, indexed by database number. */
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

  /** Creates a slot's initial map, in which database n has key space n. The given counts go to database 0. */
  static first({ keyCount, expiringCount }: { keyCount: number; expiringCount: number }): DatabaseMap {
    const states = ALL.map((keyspace) =>
      keyspace === 0 ? { keyspace, keyCount, expiringCount } : { keyspace, keyCount: 0, expiringCount: 0 },
    );
    return new DatabaseMap({ nextKeyspace: states.length, states });
  }

  /** The number of records in the databases that clients see, which excludes the internal database. */
  get visibleCount(): number {
    return this.keyCounts.reduce((sum, count, database) => (database < DATABASE_COUNT ? sum + count : sum), 0);
  }

  /** The number of records in all databases, including the internal database. Abandoned key spaces do not count. */
  get keptCount(): number {
    return this.visibleCount + (this.keyCounts[INTERNAL_DATABASE] as number);
  }

  databaseOf(keyspace: Keyspace): number {
    return this.keyspaces.indexOf(keyspace);
  }

  /** Adds the deltas to the counts of the database that uses `keyspace`. Does nothing if the key space is abandoned. */
  count(keyspace: Keyspace, keyDelta: number, expiringDelta: number): void {
    const database = this.databaseOf(keyspace);
    if (database === NO_DATABASE) return;
    this.keyCounts[database] = (this.keyCounts[database] as number) + keyDelta;
    this.expiringCounts[database] = (this.expiringCounts[database] as number) + expiringDelta;
  }

  /**
   * Gives the database a new, empty key space. Key space numbers wrap around after 2^32 calls, long after the collector has
   * emptied the old ones.
   */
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
