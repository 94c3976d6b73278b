/** The numbered databases of a table, and what a slot knows of them (docs/decisions/0003-keys-and-databases.md#numbered-databases). */

/** Clients can select the databases 0 to DATABASE_COUNT - 1. */
export const DATABASE_COUNT = 16;

/**
 * A hidden database for a table's internal records, such as function libraries.
 * Clients never see it in counts, scans or events, and FLUSHALL does not empty it. Its records must not have an expiry.
 */
export const INTERNAL_DATABASE = 16;

/** A key with the number of its database. Both are needed, because each database can have a key of the same name. */
export interface DatabaseKey {
  readonly database: number;
  readonly key: Buffer;
}

/** Returns a string that identifies a key and its database: one character for the database, then the key as latin1. */
export function nameOfKey(database: number, buf: Buffer, start: number, end: number): string {
  return String.fromCharCode(database) + buf.toString("latin1", start, end);
}

export function nameOf({ database, key }: DatabaseKey): string {
  return nameOfKey(database, key, 0, key.length);
}

/** The number under which the records of a database are stored within a generation: a u32. */
export type Keyspace = number;

export interface DatabaseState {
  readonly keyspace: Keyspace;
  /** The number of records, including expired ones that have not been removed yet. */
  readonly keyCount: number;
  readonly expiringCount: number;
}

/** The state of a slot's databases. It exists only once the slot has used a database other than 0. */
export interface SlotDatabases {
  readonly nextKeyspace: Keyspace;
  /** The state of each database, indexed by its number. INTERNAL_DATABASE is last. */
  readonly states: readonly DatabaseState[];
}

/** The databases that were flushed or swapped. Each field is a bit mask in which bit n stands for database n. */
export interface ReplacedDatabases {
  readonly flushed: number;
  readonly swapped: number;
}

export const ALL_DATABASES = 2 ** DATABASE_COUNT - 1;

/** Whether no two databases share a key space. */
export function haveOwnKeyspaces({ states }: SlotDatabases): boolean {
  return new Set(states.map(({ keyspace }) => keyspace)).size === states.length;
}
