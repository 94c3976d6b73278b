/**
 * Whether the database's files can be read, after a process that ended without a stop. LevelDB maps its tables: where the disk
 * gives a read error, or a file was cut short, the kernel ends the process by SIGBUS, and nothing of it is in any log. So the
 * next start looks for such a file with read(2), which says what is wrong:
 *
 * - before it opens the database, whether each table is as long as it was: a look at each;
 * - beside its work, slowly, whether all of them can be read. Where the process does not live long enough for that, the next
 *   one goes on where it stopped, and from the third end in a row on some of it is read before the database is opened.
 *
 * `crash-check` in the data directory has `<ends in a row> <number of the last table that was read>`, and behind them ` 1` where no
 * other node takes over; it goes when all was read, and with a stop in order. An older program leaves it alone.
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
/** From so many ends in a row on the files are read first. */
const SUSPICIOUS_ENDS = 3;
/** No longer than this: whoever supervises the process may end one that is not ready. */
const FIRST_READ_MS = 20_000;
const PART_BYTES = 256 * 1024;
/** Between two parts beside the node's work: 32 MiB a second, an hour for 100 GB. */
const PAUSE_MS = 8;
/** The note is written each time that so many tables were read. */
const NOTE_EVERY = 16;

export class CrashCheck {
  readonly #clock: Clock;
  readonly #notePath: string;
  readonly #ends: number;
  #readUpTo: number;
  /** Whether the managers refused, since the last stop in order, to replace the node for its damage. */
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
    // RocksDB maps no files, and reports what it cannot read.
    this.#all = identityOf(directory)?.engine === "RocksDB" ? [] : listLevelTables(join(directory, "database"));
    const behind = this.#all.filter(({ number }) => number > readUpTo);
    this.#readUpTo = readUpTo;
    this.#unread = behind;
    this.#write();
  }

  /** Undefined where the last process on the directory stopped in order. To be called before the directory is opened. */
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

  /** What can be found before the database is opened. */
  async look(signal: AbortSignal): Promise<DamagedFile | undefined> {
    const short = findShortTable(this.#all);
    if (short !== undefined || this.#ends < SUSPICIOUS_ENDS) return short;
    const untilMs = this.#clock.monotonicMs() + FIRST_READ_MS;
    return await this.#read(
      async () => {},
      () => signal.aborted || this.#clock.monotonicMs() >= untilMs,
    );
  }

  /** Reads the rest beside the node's work. */
  async readRest(signal: AbortSignal): Promise<DamagedFile | undefined> {
    const pause = () => delay(this.#clock, PAUSE_MS, signal).catch(() => undefined);
    const found = await this.#read(pause, () => signal.aborted);
    if (found === undefined && this.#unread.length === 0) CrashCheck.forget(dirname(this.#notePath));
    return found;
  }

  /** All was read, or nothing is suspicious any more: the process stops in order. */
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

  /** A note that is lost only has files read again. */
  #write(): void {
    try {
      writeFileSync(this.#notePath, `${this.#ends} ${this.#readUpTo}${this.#wasRefused ? " 1" : ""}\n`);
    } catch {
      // The disk is full, or worse: the node says so itself.
    }
  }
}

function readNumbers(path: string): readonly number[] {
  const numbers = readTextIfReadable(path)?.trim().split(" ").map(Number) ?? [];
  return numbers.every((number) => Number.isSafeInteger(number) && number >= 0) ? numbers : [];
}
