/** The interfaces through which `pika import --follow` accesses the databases of the source and the target. */

import type { Check } from "../../../node/meta/safety/verdict.ts";
import type { Side } from "../../../operator/redis/address.ts";
import type { TableCounts } from "../../../operator/redis/approximate-counts.ts";
import type { LogReading } from "../../../operator/redis/table-logs.ts";
import type { KeyTask } from "../../../operator/redis/writer/key-writer.ts";
import type { KeyPage, ScanPosition } from "../key-pages.ts";
import type { KeyShape } from "./core/key-shape.ts";

export interface CopyResult {
  /** True if nothing was written, because the key does not exist in the source, or expired during the copy. */
  readonly isGone: boolean;
  /** The size of the copied value. It is set even if the copy failed. */
  readonly sizeBytes: number;
  /** The key's remaining TTL in the target. Set only for a large key that has an expiry. */
  readonly lifeMs?: number | undefined;
  /** Why the target lacks the value or a part of it. */
  readonly failure: string | undefined;
  /** True if the value was written to the target. If `failure` is set too, it describes a part that is missing. */
  readonly isWritten: boolean;
}

/**
 * One database of the source, paired with its counterpart in the target.
 * A method rejects if a command to either server fails, and is then safe to retry.
 */
export interface Keyspace {
  /**
   * Whether several databases are in use.
   * CLIENT TRACKING does not name the database, so a reported key may then be in another one.
   */
  readonly isAmbiguous: boolean;
  /** Returns the next page of keys, or undefined after the last page. */
  readPage(side: Side, position: ScanPosition): Promise<KeyPage | undefined>;
  copy(task: KeyTask): Promise<CopyResult>;
  isInSource(key: Buffer): Promise<boolean>;
  /** Whether only this side has the key, and the key is not about to expire there. */
  isOnlyIn(side: Side, key: Buffer): Promise<boolean>;
  /** Whether both sides have the key, with different values or expiries. Rejects with `Refused` if it cannot be compared. */
  hasOtherValue(key: Buffer): Promise<boolean>;
  /** Counts the keys without an expiry. Undefined if the side shows no exact count. */
  countLasting(side: Side): Promise<number | undefined>;
  readShape(side: Side, key: Buffer): Promise<KeyShape>;
  /** Deletes the key in the target. */
  remove(key: Buffer): Promise<unknown>;
  /**
   * Examines a key that the source reported as changed during `pika import finish`.
   * Returns true if a client wrote it, or false if an expiry explains the report.
   */
  wasWritten(key: Buffer): Promise<boolean>;
}

export interface Keyspaces {
  /**
   * The numbers of the imported databases. The list only grows. The entry 0 means the database that each URL selects, even if
   * that has another number.
   */
  readonly numbers: readonly number[];
  /** Messages about source databases that have keys but are not imported. Databases that the user excluded are not listed. */
  readonly losses: readonly string[];
  /** Whether all of the source's keys are in imported databases. */
  readonly isWholeSource: boolean;
  /** The number of keys in the source's imported databases, as of the last call of `discover`. */
  readonly sourceKeyCount: number;
  /** The same count for the source's databases that are not imported. */
  readonly outsideKeyCount: number;
  /** Whether those two counts may be too high, because the source is an approximate table. */
  readonly hasInexactCounts: boolean;
  /** The source's databases that should be imported if they have keys, but that its user may not examine. */
  readonly unchecked: readonly number[];
  /** Whether the source shows the expiries of all its collections' elements. */
  readonly memberExpiries: Check;
  /** Starts watching the target for other clients' writes, and forgets those so far. A full pass must follow. */
  watchWriters(): Promise<void>;
  /** Returns why other clients may have written to the target since `watchWriters`, or undefined if none has. */
  findOtherWriters(): Promise<string | undefined>;
  /** Returns a table's log positions. Returns undefined if the side is not a table, or does not show them to this user. */
  readLogs(side: Side): Promise<LogReading | undefined>;
  /** Returns the counts of a table with `keyCount: Approximate`, or undefined if the side is not such a table. */
  readApproximateCounts(side: Side): Promise<TableCounts | undefined>;
  at(database: number): Keyspace;
  /**
   * Maps the database in a change notification to the entries of `numbers` in which the key must be copied.
   * The result is empty if that database is not imported. If the notification names no database, it has all of them.
   */
  affectedBy(sourceDatabase: number | undefined): readonly number[];
  /**
   * Returns the target's databases that have keys but are not part of the import, so other clients must have written them.
   * The import leaves them alone. The result is always empty if either URL names a database.
   */
  findForeignDatabases(): Promise<readonly number[]>;
  /** Adds the source's newly used databases to the import, and returns them. Calls must not overlap. */
  discover(): Promise<readonly number[]>;
}
