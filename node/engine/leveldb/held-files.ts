/**
 * Keeps the database's newest files open, so that LevelDB can delete them quickly.
 * LevelDB 1.20 deletes the inputs of a compaction while it holds its mutex, which every read on the command thread needs.
 * Freeing the disk blocks and cached pages of those files can take more than 100 ms.
 * The kernel defers that work until a file's last descriptor is closed, and this class closes it on the thread pool.
 * This is only an optimization. LevelDB itself frees a file that could not be opened here,
 * or that existed only between two polls.
 */

import { type FileHandle, open, readdir } from "node:fs/promises";
import { join } from "node:path";
import type { Clock, Timer } from "../../base/clock.ts";
import type { Service } from "../../base/lifecycle.ts";

/** The poll interval for a busy database. Under the heaviest writes, a LevelDB log file lives only a few hundred milliseconds. */
const BUSY_POLL_MS = 100;
const IDLE_POLL_MS = 1000;
/** After this many polls without a new file, the database counts as idle. */
const BUSY_POLLS = 20;
/**
 * The minimum poll interval per listed file.
 * Listing a file takes about a microsecond, so polling uses at most about 1 % of this thread.
 */
const POLL_MS_PER_FILE = 0.1;
/** LevelDB memory-maps this many SST files. Each further file needs a file descriptor. */
const MAPPED_TABLES = 1000;
const MAX_HELD_FILES = 2048;
const DATA_FILE = /^\d+\.(ldb|log)$/;

export interface HeldFilesOptions {
  readonly directory: string;
  /** LevelDB's budget of file descriptors for SST files. HeldFiles uses only the part that LevelDB does not need. */
  readonly tableDescriptors: number;
  /** Returns whether the directory currently holds a LevelDB database. If not, no files are kept open. Defaults to true. */
  readonly isNeeded?: () => boolean;
}

export class HeldFiles implements Service {
  readonly #options: HeldFilesOptions;
  readonly #clock: Clock;
  readonly #held = new Map<string, FileHandle>();
  #busyPolls = 0;
  #timer: Timer | undefined;
  #polling: Promise<void> = Promise.resolve();
  #isStopped = false;

  constructor(options: HeldFilesOptions, clock: Clock) {
    this.#options = options;
    this.#clock = clock;
  }

  /** Starts polling, without waiting for the first poll. */
  async start(): Promise<void> {
    this.#polling = this.#poll();
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#timer?.cancel();
    await this.#polling;
    await this.#closeAllBut(new Set());
  }

  async #poll(): Promise<void> {
    const { directory, tableDescriptors, isNeeded = () => true } = this.#options;
    const names = (isNeeded() ? await readdir(directory).catch(() => []) : []).filter((name) => DATA_FILE.test(name));
    const spareCount = Math.min(MAX_HELD_FILES, tableDescriptors - Math.max(0, names.length - MAPPED_TABLES));
    // Sort the files from oldest to newest.
    // The listing is already sorted as text, but file numbers are zero-padded to only six digits.
    names.sort((left, right) => left.length - right.length);
    const wanted = new Set(names.slice(Math.max(0, names.length - spareCount)));
    this.#busyPolls--;
    await this.#closeAllBut(wanted);
    for (const name of wanted) {
      if (this.#held.has(name) || this.#isStopped) continue;
      const file = await open(join(directory, name)).catch(() => undefined);
      if (file === undefined) continue;
      this.#held.set(name, file);
      this.#busyPolls = BUSY_POLLS;
    }
    if (this.#isStopped) return;
    const pauseMs = Math.max(this.#busyPolls > 0 ? BUSY_POLL_MS : IDLE_POLL_MS, POLL_MS_PER_FILE * names.length);
    this.#timer = this.#clock.after(pauseMs, () => {
      this.#polling = this.#poll();
    });
  }

  /** Closes the unwanted files one at a time, to leave the pool's other threads for reads and flushes. */
  async #closeAllBut(wanted: ReadonlySet<string>): Promise<void> {
    for (const [name, file] of this.#held) {
      if (wanted.has(name)) continue;
      this.#held.delete(name);
      await file.close().catch(() => undefined);
    }
  }
}
