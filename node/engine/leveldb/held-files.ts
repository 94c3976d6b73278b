/**
 * Keeps the newest files of the database open, so that deleting them costs LevelDB nothing.
 * LevelDB 1.20 deletes the inputs of a compaction while it holds its mutex, and every read takes that mutex on the data's thread.
 * Freeing the blocks and the cached pages of those files can take more than 100 ms. The system puts that work off until a file's
 * last descriptor is closed, and here that happens on the thread pool.
 * Nothing depends on it: a file that cannot be opened, or that came and went between two looks, is freed by LevelDB itself.
 */

import { type FileHandle, open, readdir } from "node:fs/promises";
import { join } from "node:path";
import type { Clock, Timer } from "../../base/clock.ts";
import type { Service } from "../../base/lifecycle.ts";

/** A file of LevelDB's log lives for some tenths of a second under the heaviest writes. */
const BUSY_LOOK_MS = 100;
const IDLE_LOOK_MS = 1000;
/** Looks without a change after which the database counts as idle. */
const BUSY_LOOKS = 20;
/** Listing a file takes this thread about a microsecond, so this keeps the looks below a hundredth of its time. */
const LOOK_MS_A_FILE = 0.1;
/** LevelDB maps so many tables, and needs a descriptor for each further one. */
const MAPPED_TABLES = 1000;
const MAX_HELD_FILES = 2048;
const DATA_FILE = /^\d+\.(ldb|log)$/;

export interface HeldFilesOptions {
  readonly directory: string;
  /** The descriptors that LevelDB may take for its tables. Only those that it does not need are used. */
  readonly tableDescriptors: number;
  /** Whether the directory has a LevelDB database now. Default: always. */
  readonly isNeeded?: () => boolean;
}

export class HeldFiles implements Service {
  readonly #options: HeldFilesOptions;
  readonly #clock: Clock;
  readonly #held = new Map<string, FileHandle>();
  #busyLooks = 0;
  #timer: Timer | undefined;
  #looking: Promise<void> = Promise.resolve();
  #isStopped = false;

  constructor(options: HeldFilesOptions, clock: Clock) {
    this.#options = options;
    this.#clock = clock;
  }

  /** Waits for nothing. */
  async start(): Promise<void> {
    this.#looking = this.#look();
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#timer?.cancel();
    await this.#looking;
    await this.#closeAllBut(new Set());
  }

  async #look(): Promise<void> {
    const { directory, tableDescriptors, isNeeded = () => true } = this.#options;
    const names = (isNeeded() ? await readdir(directory).catch(() => []) : []).filter((name) => DATA_FILE.test(name));
    const spareCount = Math.min(MAX_HELD_FILES, tableDescriptors - Math.max(0, names.length - MAPPED_TABLES));
    // Files are numbered as they are made, with zeros in front up to six digits. The listing is sorted as text.
    names.sort((left, right) => left.length - right.length);
    const wanted = new Set(names.slice(Math.max(0, names.length - spareCount)));
    this.#busyLooks--;
    await this.#closeAllBut(wanted);
    for (const name of wanted) {
      if (this.#held.has(name) || this.#isStopped) continue;
      const file = await open(join(directory, name)).catch(() => undefined);
      if (file === undefined) continue;
      this.#held.set(name, file);
      this.#busyLooks = BUSY_LOOKS;
    }
    if (this.#isStopped) return;
    const pauseMs = Math.max(this.#busyLooks > 0 ? BUSY_LOOK_MS : IDLE_LOOK_MS, LOOK_MS_A_FILE * names.length);
    this.#timer = this.#clock.after(pauseMs, () => {
      this.#looking = this.#look();
    });
  }

  /** One at a time, since the other threads of the pool are for reads and flushes. */
  async #closeAllBut(wanted: ReadonlySet<string>): Promise<void> {
    for (const [name, file] of this.#held) {
      if (wanted.has(name)) continue;
      this.#held.delete(name);
      await file.close().catch(() => undefined);
    }
  }
}
