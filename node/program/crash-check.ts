/**
 * Checks after a crash whether LevelDB's SST files are readable.
 * LevelDB maps these files. A read error or a truncated file therefore kills the process with SIGBUS, and nothing is logged.
 * The next start looks for such a file with read(2), which reports the error:
 *
 * - Before it opens the database, it checks the size of each SST file.
 * - While the node runs, it slowly reads all SST files. After another crash, it resumes where it stopped.
 * - From the third consecutive crash on, it also reads for a while before it opens the database.
 *
 * The file `crash-check` in the data directory holds `<consecutive crashes> <number of the last SST file read>`. A trailing ` 1`
 * means that the managers refused to replace the node. The file is removed when all SST files are read, and at a clean shutdown.
 * Older releases ignore it.
 */

import { rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { type Clock, delay } from "../base/clock.ts";
import { readTextIfReadable } from "../base/files/read-file.ts";
import type { DamagedFile } from "../base/level-files/checksum.ts";
import { findShortTable, type LevelTable, listLevelTables } from "../base/level-files/level-tables.ts";
import { readTable } from "../base/level-files/table-blocks.ts";
import { identityOf, wasLeftByCrash } from "../engine/data-directory.ts";

const NOTE = "crash-check";
/** After at least this many crashes in a row, the node checks its SST files for damage before it opens the database. */
const SUSPICIOUS_ENDS = 3;
/**
 * The longest time for which the check of SST files may delay opening the database.
 * A supervisor may kill a process that takes too long to become ready.
 */
const FIRST_READ_MS = 20_000;
const PART_BYTES = 256 * 1024;
/** The pause between background reads. It gives 32 MiB/s, or about an hour for 100 GB. */
const PAUSE_MS = 8;
/** Progress is saved after every this many SST files. */
const NOTE_EVERY = 16;

export class CrashCheck {
  readonly #clock: Clock;
  readonly #notePath: string;
  readonly #ends: number;
  #readUpTo: number;
  /** Whether the managers have refused to replace this damaged node since its last clean shutdown. */
  #wasRefused: boolean;
  /** The SST files that are still to be read. */
  #unread: readonly LevelTable[];
  readonly #all: readonly LevelTable[];

  private constructor(directory: string, clock: Clock) {
    this.#clock = clock;
    this.#notePath = join(directory, NOTE);
    const [ends = 0, readUpTo = 0, wasRefused = 0] = readNumbers(this.#notePath);
    this.#wasRefused = wasRefused === 1;
    this.#ends = ends + 1;
    // RocksDB needs no check: it maps no files, and reports read errors itself.
    this.#all = identityOf(directory)?.engine === "RocksDB" ? [] : listLevelTables(join(directory, "database"));
    const behind = this.#all.filter(({ number }) => number > readUpTo);
    this.#readUpTo = readUpTo;
    this.#unread = behind;
    this.#write();
  }

  /** Returns a check if the directory's last process crashed, and otherwise undefined. Call it before opening the directory. */
  static afterCrash(directory: string, clock: Clock): CrashCheck | undefined {
    return wasLeftByCrash(directory) ? new CrashCheck(directory, clock) : undefined;
  }

  get wasRefused(): boolean {
    return this.#wasRefused;
  }

  noteRefused(): void {
    this.#wasRefused = true;
    this.#write();
  }

  /** Runs the checks that come before opening the database. Returns the first damaged file, if any. */
  async findDamage(signal: AbortSignal): Promise<DamagedFile | undefined> {
    const short = findShortTable(this.#all);
    if (short !== undefined || this.#ends < SUSPICIOUS_ENDS) return short;
    const untilMs = this.#clock.monotonicMs() + FIRST_READ_MS;
    return await this.#read(
      async () => {},
      () => signal.aborted || this.#clock.monotonicMs() >= untilMs,
    );
  }

  /** Reads the remaining SST files slowly while the node runs. Returns the first damaged file, if any. */
  async readRest(signal: AbortSignal): Promise<DamagedFile | undefined> {
    const pause = () => delay(this.#clock, PAUSE_MS, signal).catch(() => undefined);
    const found = await this.#read(pause, () => signal.aborted);
    if (found === undefined && this.#unread.length === 0) CrashCheck.forget(dirname(this.#notePath));
    return found;
  }

  /** Removes the progress file. Call it when all SST files have been read, or at a clean shutdown. */
  static forget(directory: string): void {
    rmSync(join(directory, NOTE), { force: true });
  }

  async #read(pause: () => Promise<void>, isOver: () => boolean): Promise<DamagedFile | undefined> {
    const part = Buffer.allocUnsafeSlow(PART_BYTES);
    for (let count = 1; !isOver(); count++) {
      const [table, ...rest] = this.#unread;
      if (table === undefined) break;
      const found = await readTable(table, part, pause);
      if (found !== undefined) return found;
      this.#unread = rest;
      this.#readUpTo = table.number;
      if (count % NOTE_EVERY === 0) this.#write();
    }
    this.#write();
    return undefined;
  }

  /** Saves the progress, on a best-effort basis. If it is lost, some files are merely read again. */
  #write(): void {
    try {
      writeFileSync(this.#notePath, `${this.#ends} ${this.#readUpTo}${this.#wasRefused ? " 1" : ""}\n`);
    } catch {
      // Ignore the error. It means that the disk is full or failing, which the node reports elsewhere.
    }
  }
}

function readNumbers(path: string): readonly number[] {
  const numbers = readTextIfReadable(path)?.trim().split(" ").map(Number) ?? [];
  return numbers.every((number) => Number.isSafeInteger(number) && number >= 0) ? numbers : [];
}
