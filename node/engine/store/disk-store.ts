/**
 * The interface of a Store on disk, which adds checks and statistics.
 * This file also has the error handling that RocksDB's store shares with the reader of LevelDB.
 */

import { OperatingError } from "../../base/errors.ts";
import { explainLevelError } from "../../base/files/level-database.ts";
import type { DamagedFile } from "../../base/level-files/checksum.ts";
import { findDamagedLog } from "../../base/level-files/record-log.ts";
import type { StoreStatistics } from "./statistics.ts";
import type { Store, StoreRange } from "./store.ts";

/** The result of one call of `DiskStore.check`, which checks a part of the database for damage. */
export interface CheckStep {
  /** The position to pass to the next call of `check`, even after a restart. Undefined once the whole database is checked. */
  readonly next: string | undefined;
  readonly sizeBytes: number;
  /** The approximate share of the database that this step has read, from 0 to 1. */
  readonly share: number;
}

/**
 * Matches the errors of both engines for a missing database file. "Invalid argument" is LevelDB's error for reading past the end
 * of a truncated file.
 */
const LOST_FILE = /(\.(sst|ldb|blob)|MANIFEST-\d+): No such file|\.ldb: Invalid argument/;

export interface DiskStore extends Store {
  /** Set if the last `open` found a data file missing or truncated. The rest of the database can still be read. */
  readonly damageAtOpen: OperatingError | undefined;
  /** Estimates the bytes that the range takes in SST files. Blob files are not counted. */
  approximateSize(range: StoreRange): Promise<number>;
  /**
   * Checks the next part of the database for damage, by reading up to a few megabytes and verifying their checksums.
   * @param from the `next` of the previous step, or undefined for the first step.
   * @throws OperatingError StoreCorrupt or StoreUnreadable.
   */
  check(from: string | undefined): Promise<CheckStep>;
  /**
   * Returns the totals since this object was created, across reopenings.
   * Activity between the last call and a `close` is not counted.
   */
  statistics(): Promise<StoreStatistics>;
}

/** Converts an error of a storage library to an OperatingError. */
export function storeError(thrown: unknown, doing: string, location: string): OperatingError {
  if (thrown instanceof OperatingError) return thrown;
  const { text, code } = explainLevelError(thrown);
  const options = { cause: thrown, data: { location } };
  if (/no space left|disk quota exceeded|ENOSPC|EDQUOT/i.test(text + code)) {
    return new OperatingError(
      "StoreFull",
      `the disk of ${location} is full while ${doing} (${text}): free some space; writes then resume automatically`,
      options,
    );
  }
  if (/corruption/i.test(text + code) || LOST_FILE.test(text)) {
    return new OperatingError("StoreCorrupt", describeDamage(location, doing, text), options);
  }
  if (/input\/output error|\bEIO\b/i.test(text + code)) {
    return new OperatingError(
      "StoreUnreadable",
      `the disk of the database ${location} gives errors, found while ${doing} (${text}): replace the disk, and restore this node from its replicas`,
      options,
    );
  }
  const isLocked = /LEVEL_LOCKED/.test(code) || /While lock file/.test(text);
  const advice = isLocked ? "another process has it open" : "check the disk and its mount";
  return new OperatingError(
    "StoreFailed",
    `the database ${location} failed while ${doing} (${text}): ${advice}`,
    options,
  );
}

export function damagedFileError(file: DamagedFile, doing: string, location: string): OperatingError {
  const text = describeDamage(location, doing, `${file.path}: ${file.reason}`);
  return new OperatingError("StoreCorrupt", text, { data: { location, ...file } });
}

/**
 * Throws if the database's own log is damaged.
 * Call it before opening the database, which would silently drop the damaged records.
 */
export async function refuseDamagedLog(location: string): Promise<void> {
  const damaged = await findDamagedLog(location);
  if (damaged !== undefined) throw damagedFileError(damaged, "checking its logs", location);
}

export function notOpenError(location: string): OperatingError {
  return new OperatingError("StoreFailed", `the database ${location} is not open`);
}

function describeDamage(location: string, doing: string, details: string): string {
  return `the database ${location} is damaged, found while ${doing} (${details}): restore this node from its replicas`;
}
