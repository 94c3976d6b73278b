/** What a following import does with one database of the source and its counterpart in the target. */

import type { Side } from "../../../operator/redis/address.ts";
import type { LogReading } from "../../../operator/redis/table-logs.ts";
import type { KeyTask } from "../../../operator/redis/writer/key-writer.ts";
import type { KeyPage, ScanPosition } from "../key-pages.ts";
import type { KeyShape } from "./core/key-shape.ts";

export interface CopyResult {
  /** The source lacks the key, or it expired in transit. The target is then unchanged. */
  readonly isGone: boolean;
  /** What was sent, also if the copy failed. */
  readonly sizeBytes: number;
  /** How long a large key had left until its expiry, if it has one. */
  readonly lifeMs?: number | undefined;
  /** Why the target lacks the value or a part of it. */
  readonly failure: string | undefined;
  /** The target has the value, except for the part that `failure` names. */
  readonly isWritten: boolean;
}

/** Every call may be repeated, and rejects like the commands of a Server. */
export interface Keyspace {
  /** Whether a name that the source announces may be meant for another database. */
  readonly isAmbiguous: boolean;
  /** Undefined after the last page. */
  readPage(side: Side, position: ScanPosition): Promise<KeyPage | undefined>;
  copy(task: KeyTask): Promise<CopyResult>;
  isInSource(key: Buffer): Promise<boolean>;
  /** Whether only this side has the key, and the key is not about to expire there. */
  isOnlyIn(side: Side, key: Buffer): Promise<boolean>;
  /** Counts the keys without an expiry. Undefined if the side shows no count. */
  countLasting(side: Side): Promise<number | undefined>;
  readShape(side: Side, key: Buffer): Promise<KeyShape>;
  /** Deletes the key in the target. */
  remove(key: Buffer): Promise<unknown>;
  /** For a key that was announced although the writes should have stopped: whether more than an expiry has changed it. */
  wasWritten(key: Buffer): Promise<boolean>;
}

export interface Keyspaces {
  /** The databases that are imported. The list only grows. 0 stands for the database that the URLs name. */
  readonly numbers: readonly number[];
  /** A phrase for each database that has keys and is not imported although the user has not excluded it. */
  readonly losses: readonly string[];
  /** Whether the source has no keys in other databases. */
  readonly isWholeSource: boolean;
  /** The keys in the imported databases of the source, as of the last `discover`. */
  readonly sourceKeyCount: number;
  /** Undefined unless the side is a table that shows its logs to this user. */
  readLogs(side: Side): Promise<LogReading | undefined>;
  at(database: number): Keyspace;
  /** The imported databases in which a change of the source's database of this number counts. */
  affectedBy(sourceDatabase: number | undefined): readonly number[];
  /** In an import of all databases: those that others have begun to use in the target, and that the import leaves alone. */
  findForeignDatabases(): Promise<readonly number[]>;
  /** Adds the databases that have got their first keys, and returns them. Calls must not overlap. */
  discover(): Promise<readonly number[]>;
}
