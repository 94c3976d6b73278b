/** The numbered databases of a table, and what a slot knows of them (docs/decisions/0034-numbered-databases.md). */

/** Clients select the databases from 0 up to this number, without it. */
export const DATABASE_COUNT = 16;

/**
 * The database of what the node stores for a table itself, such as function libraries. It is in no count, scan or event that
 * a client sees, and no flush empties it. Its records must not have an expiry.
 */
export const INTERNAL_DATABASE = 16;

/** Keys of different databases are different keys. */
export interface DatabaseKey {
  readonly database: number;
  readonly key: Buffer;
}

/** A text that stands for a key in its database: one character for the database, then one for each byte. */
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
  /** Records, expired ones that are not collected yet included. */
  readonly keyCount: number;
  readonly expiringCount: number;
}

/** What a slot has once it has used another database than 0. */
export interface SlotDatabases {
  readonly nextKeyspace: Keyspace;
  /** By database, the internal one last. */
  readonly states: readonly DatabaseState[];
}

/** Sets of databases as bits, with database 0 in the lowest. */
export interface ReplacedDatabases {
  readonly flushed: number;
  readonly swapped: number;
}

export const ALL_DATABASES = 2 ** DATABASE_COUNT - 1;

/** Whether no two databases share a key space. */
export function haveOwnKeyspaces({ states }: SlotDatabases): boolean {
  return new Set(states.map(({ keyspace }) => keyspace)).size === states.length;
}
