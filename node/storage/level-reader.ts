/**
 * Reads a LevelDB database, which releases up to 0.7.0 could create, for its conversion.
 *
 * LevelDB verifies no checksums. It serves a flipped bit as data, and skips a damaged log record. Opening the database can also
 * start a compaction, which would give such data a valid checksum. So `open` first verifies every file.
 * It reads them with read(2), because LevelDB maps its files, and a read error would then kill the process with SIGBUS.
 *
 * Every error that leaves this file is an OperatingError with a code of the Store interface.
 */

import { createLevelDatabase, type LevelDatabase } from "../base/files/level-database.ts";
import { findMissingLog, findShortTable, listLevelTables } from "../base/level-files/level-tables.ts";
import { verifyTable } from "../base/level-files/table-blocks.ts";
import { damagedFileError, refuseDamagedLog, storeError } from "../engine/store/disk-store.ts";
import type { StoreEntry, StoreIterator, StoreRange } from "../engine/store/store.ts";

const MIB = 1024 * 1024;
/** The sizes with which the database was written. Few files need to be open, because the keys are read in order. */
const TUNING = { createIfMissing: false, writeBufferSize: 16 * MIB, maxFileSize: 8 * MIB, maxOpenFiles: 100 };
/** How much an iterator reads at a time on the library's thread. */
const HIGH_WATER_BYTES = 256 * 1024;

export class LevelReader {
  readonly #location: string;
  readonly #database: LevelDatabase;

  private constructor(location: string) {
    this.#location = location;
    this.#database = createLevelDatabase(location, TUNING);
  }

  /**
   * Verifies the database's files, and then opens it.
   * @param onVerified called after each SST file with the share that is verified, from 0 to 1. It may throw to give up.
   */
  static async open(location: string, onVerified: (share: number) => void): Promise<LevelReader> {
    await refuseDamagedLog(location);
    const tables = listLevelTables(location);
    const lost = findMissingLog(location) ?? findShortTable(tables);
    if (lost !== undefined) throw damagedFileError(lost, "checking it", location);
    for (const [index, table] of tables.entries()) {
      const damaged = await verifyTable(table);
      if (damaged !== undefined) throw damagedFileError(damaged, "checking it", location);
      onVerified((index + 1) / tables.length);
    }
    const reader = new LevelReader(location);
    await reader.#convert("opening it", reader.#database.open());
    return reader;
  }

  close(): Promise<void> {
    return this.#convert("closing it", this.#database.close());
  }

  /** The caller must read to the end of the range. LevelDB skips a file that it cannot read, and reports the error only there. */
  iterate({ gte, lt }: StoreRange): StoreIterator {
    const iterator = this.#database.iterator({ gte, lt, highWaterMarkBytes: HIGH_WATER_BYTES });
    const next = async (count: number, maxBytes = Number.POSITIVE_INFINITY): Promise<StoreEntry[]> => {
      const entries: StoreEntry[] = [];
      for (let sizeBytes = 0; entries.length < count && sizeBytes < maxBytes;) {
        const slice = await this.#convert("reading a range", iterator.nextv(count - entries.length));
        if (slice.length === 0) break;
        for (const [key, value] of slice) {
          entries.push({ key, value });
          sizeBytes += value.length;
        }
      }
      return entries;
    };
    return { next, close: () => iterator.close() };
  }

  /** The bytes that the range takes in SST files. */
  approximateSize({ gte, lt }: StoreRange): Promise<number> {
    return this.#convert("measuring a range", this.#database.approximateSize(gte, lt));
  }

  #convert<T>(doing: string, work: Promise<T>): Promise<T> {
    return work.catch((thrown: unknown) => {
      throw storeError(thrown, doing, this.#location);
    });
  }
}
