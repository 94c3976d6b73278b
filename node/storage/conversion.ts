/**
 * Converts a LevelDB database to RocksDB by copying it, before the node opens it.
 *
 * Invariants
 * 1. The LevelDB database remains the directory's database until the copy is complete and durable.
 *    So after a kill or a failure, the release that wrote the directory can still open it.
 * 2. A damaged database is not converted, because the copy would give wrong data a valid checksum.
 */

import { readdir, stat } from "node:fs/promises";
import { join } from "node:path";
import { assert } from "../base/assert.ts";
import { codeOf, messageOf, OperatingError } from "../base/errors.ts";
import { measureFileSystem } from "../base/files/file-system-space.ts";
import type { Logger } from "../base/log.ts";
import { formatBytes } from "../base/text/format-bytes.ts";
import type { DataDirectory } from "../engine/data-directory.ts";
import { isStoreDamage, type Store, type StoreEntry, type StoreRange } from "../engine/store/store.ts";
import { BatchMarks } from "./batch-marks.ts";
import { LevelReader } from "./level-reader.ts";

const MIB = 1024 * 1024;
/** A range that covers all keys. Every key begins with a 64-bit generation far below 2^56, so its first byte is 0. */
export const ALL_KEYS: StoreRange = { gte: Buffer.of(0), lt: Buffer.of(0xff) };
const SLICE_ENTRIES = 8192;
const SLICE_BYTES = 2 * MIB;
/**
 * A conversion needs more free space than the database's size,
 * because the engines compress differently and the copy has a write-ahead log.
 */
const ROOM_FACTOR = 1.25;
const ROOM_MARGIN_BYTES = 128 * MIB;
/** The progress once the files are verified. The copy makes up the rest. */
const VERIFIED_PERCENT = 10;
const LOG_EVERY_PERCENT = 10;

export interface ConversionDeps {
  readonly directory: DataDirectory;
  readonly log: Pick<Logger, "info">;
  readonly createStore: (location: string) => Store;
  readonly signal?: AbortSignal | undefined;
  /** Called with the number and size of the entries of each read. Each entry has its own buffers. */
  readonly onIterated?: (count: number, sizeBytes: number) => void;
}

export class Conversion {
  /** How much is done, or undefined unless the conversion is running. */
  percent: number | undefined;
  readonly #deps: ConversionDeps;
  #loggedPercent = 0;

  constructor(deps: ConversionDeps) {
    this.#deps = deps;
  }

  /** @throws OperatingError `NoRoomToConvert`, `Stopping`, or another code of the Store interface. */
  async run(): Promise<void> {
    const { directory, log } = this.#deps;
    assert(directory.identity.engine === "LevelDB", "only a LevelDB database is converted");
    const neededBytes = ROOM_FACTOR * (await sizeOfFiles(directory.databasePath)) + ROOM_MARGIN_BYTES;
    const { availableBytes } = measureFileSystem(directory.path);
    if (availableBytes < neededBytes) throw this.#noRoom(neededBytes, `only ${formatBytes(availableBytes)} are free`);
    log.info({ from: "LevelDB", engine: "RocksDB" }, "converting the database");
    this.percent = 0;
    try {
      await this.#copy().catch((error: unknown) => {
        directory.dropNextDatabase();
        throw this.#explain(error, neededBytes);
      });
      await directory.switchDatabase();
    } finally {
      this.percent = undefined;
    }
    log.info({ from: "LevelDB", engine: "RocksDB" }, "converted the database");
  }

  async #copy(): Promise<void> {
    const { directory, createStore } = this.#deps;
    const target = createStore(directory.nextDatabasePath);
    const source = await LevelReader.open(directory.databasePath, (share) => this.#advance(VERIFIED_PERCENT * share));
    try {
      await BatchMarks.verify(source, directory.databasePath);
      await target.open();
      await this.#copyEntries(source, target);
      await target.close();
    } finally {
      await Promise.allSettled([source.close(), target.close()]);
    }
  }

  /** Reads the next slice of entries while the previous slice is being written. */
  async #copyEntries(source: LevelReader, target: Store): Promise<void> {
    const iterator = source.iterate(ALL_KEYS);
    const totalBytes = Math.max(1, await source.approximateSize(ALL_KEYS));
    for (let entries = await iterator.next(SLICE_ENTRIES, SLICE_BYTES); entries.length > 0;) {
      const batch = target.newBatch();
      for (const { key, value } of entries) batch.put(key, value);
      this.#deps.onIterated?.(entries.length, batch.sizeBytes);
      const copied = source.approximateSize({ gte: ALL_KEYS.gte, lt: (entries.at(-1) as StoreEntry).key });
      let copiedBytes: number;
      [entries, copiedBytes] = await Promise.all([
        iterator.next(SLICE_ENTRIES, SLICE_BYTES),
        copied,
        target.write(batch, { sync: true, mayBeSplit: true }),
      ]);
      this.#advance(VERIFIED_PERCENT + (100 - VERIFIED_PERCENT) * Math.min(1, copiedBytes / totalBytes));
    }
  }

  /** Records the progress. @throws OperatingError `Stopping` if the node was asked to stop. */
  #advance(percent: number): void {
    const { signal, log } = this.#deps;
    if (signal?.aborted) throw new OperatingError("Stopping", "the node was stopped while it converted its database");
    this.percent = Math.floor(percent);
    if (this.percent < this.#loggedPercent + LOG_EVERY_PERCENT) return;
    this.#loggedPercent = this.percent;
    log.info({ engine: "RocksDB", percent: this.percent }, "converting the database");
  }

  /** Adds the remedy to a failure of the copy. Damage keeps its code, so that a member asks to be refilled from its peers. */
  #explain(error: unknown, neededBytes: number): unknown {
    if (codeOf(error) === "StoreFull") return this.#noRoom(neededBytes, "the disk filled up during the copy");
    if (!isStoreDamage(error)) return error;
    const remedy =
      "Without a replica, start release 0.7.0 on the directory, and save the readable keys with pika export";
    const text = `cannot convert LevelDB to RocksDB, because ${messageOf(error)}. ${remedy}`;
    return new OperatingError(String(codeOf(error)), text, { cause: error });
  }

  #noRoom(neededBytes: number, problem: string): OperatingError {
    const { path } = this.#deps.directory;
    const text =
      `converting the LevelDB database in ${path} to RocksDB needs ${formatBytes(neededBytes)} of free disk space, ` +
      `but ${problem}: enlarge the volume, and start the node again. Its data are unchanged`;
    return new OperatingError("NoRoomToConvert", text, { data: { path, neededBytes } });
  }
}

async function sizeOfFiles(folder: string): Promise<number> {
  let sizeBytes = 0;
  for (const name of await readdir(folder)) sizeBytes += (await stat(join(folder, name))).size;
  return sizeBytes;
}
