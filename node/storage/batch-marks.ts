/**
 * Detects whether a database has lost batches that were synced to it. If the write-ahead log or manifest is missing or truncated,
 * the storage engine silently opens an older state, which looks like the result of a crash.
 *
 * Synced batches are numbered. Each writes a "mark", a database entry with its number, and deletes the previous mark.
 * The first batch also writes an "origin" entry. After each batch, its number goes into the file `LAST-BATCH` in the database's
 * directory (docs/formats/keys.md). So every loss leaves a trace:
 *
 *   lost batches       trace
 *   the last ones      the mark's number is lower than that in LAST-BATCH
 *   some in between    an old mark is left beside the newest
 *   the first ones     the origin entry is missing
 *
 * LAST-BATCH is never synced, so it may lag behind the database, but is never ahead. If it is missing, nothing is checked.
 *
 *   LAST-BATCH: the number in 16 digits, a space, and the CRC-32 of these digits in 8 hex digits
 */

import { constants, readFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { crc32 } from "node:zlib";
import { readU64, writeU64 } from "../base/bytes/bytes.ts";
import { SerialQueue } from "../base/serial-queue.ts";
import { batchMarkKey, batchMarkRange, batchOriginKey } from "../engine/format/key-codec.ts";
import { damagedFileError } from "../engine/store/disk-store.ts";
import type { Store, StoreBatch } from "../engine/store/store.ts";

export const LAST_BATCH_FILE = "LAST-BATCH";
/** The most batch marks that a database can hold. A batch mark is an entry that records the number of a synced batch. */
const MAX_MARKS = 2 ** 16;

export class BatchMarks {
  readonly #path: string;
  /** The numbers of all batch marks that may be in the database. This includes batches that are in flight or have failed. */
  readonly #numbers: Set<number>;
  #last: number;
  #hasOrigin: boolean;
  readonly #fileWrites = new SerialQueue();

  private constructor(path: string, numbers: readonly number[], hasOrigin: boolean) {
    this.#path = path;
    this.#numbers = new Set(numbers);
    this.#last = numbers.reduce((highest, number) => Math.max(highest, number), 0);
    this.#hasOrigin = hasOrigin;
  }

  /** Reads the marks of a database that was just opened. @throws OperatingError `StoreCorrupt` if it has lost batches. */
  static async verify(store: Pick<Store, "iterate">, location: string): Promise<BatchMarks> {
    const path = join(location, LAST_BATCH_FILE);
    const iterator = store.iterate(batchMarkRange());
    const entries = await iterator.next(MAX_MARKS + 1).finally(() => iterator.close());
    const hasOrigin = entries[0]?.key.equals(batchOriginKey()) === true;
    const numbers = entries.slice(Number(hasOrigin)).map(({ value }) => readU64(value, 0));
    const marks = new BatchMarks(path, numbers, hasOrigin);
    const synced = readLastBatch(path);
    if (synced === undefined || (hasOrigin && numbers.length === 1 && marks.#last >= synced)) return marks;
    const found = marks.#last < synced ? `ends at batch ${marks.#last}` : "lacks some earlier ones";
    const reason = `batch ${synced} was synced, but the database ${found}, so a write-ahead log or the manifest is missing or truncated`;
    throw damagedFileError({ path, reason }, "opening it", location);
  }

  /**
   * Takes the next batch number, and calls `write` at once with a function that adds its mark to a batch.
   * The callback must write that batch atomically and make it durable. Batches must reach the database in the order of these calls.
   */
  async write(write: (addMark: (batch: StoreBatch) => void) => Promise<void>): Promise<void> {
    const replaced = [...this.#numbers];
    const number = ++this.#last;
    const value = Buffer.allocUnsafe(8);
    writeU64(value, 0, number);
    this.#numbers.add(number);
    await write((batch) => {
      for (const old of replaced) batch.delete(batchMarkKey(old));
      if (!this.#hasOrigin) batch.put(batchOriginKey(), Buffer.alloc(0));
      batch.put(batchMarkKey(number), value);
    });
    for (const old of replaced) this.#numbers.delete(old);
    this.#hasOrigin = true;
    // Overwrite the file in place, so that the write needs no free space and a kill cannot leave the file empty.
    const flag = constants.O_WRONLY | constants.O_CREAT;
    // After a failed write, as on a full disk, LAST-BATCH keeps an older number. A loss of later batches could go unnoticed.
    await this.#fileWrites.run(() => writeFile(this.#path, encodeLastBatch(number), { flag })).catch(() => undefined);
  }

  /** Resolves when LAST-BATCH is not being written. */
  idle(): Promise<void> {
    return this.#fileWrites.settled();
  }
}

function encodeLastBatch(number: number): string {
  const digits = String(number).padStart(16, "0");
  return `${digits} ${crc32(digits).toString(16).padStart(8, "0")}\n`;
}

/** Returns the batch number in the LAST-BATCH file, or undefined if the file is missing or damaged. */
function readLastBatch(path: string): number | undefined {
  try {
    const text = readFileSync(path, "latin1");
    const number = Number.parseInt(text, 10);
    return text === encodeLastBatch(number) ? number : undefined;
  } catch {
    return undefined;
  }
}
