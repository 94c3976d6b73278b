/**
 * Periodically measures the size of a node's data directory. The placeholder file that reserves emergency disk space is not
 * counted. Files are examined one at a time, so that other disk work is not delayed.
 */

import type { Dirent } from "node:fs";
import { readdir, stat } from "node:fs/promises";
import { join } from "node:path";
import { type Clock, every, type RepeatingTimer } from "../base/clock.ts";
import { codeOf } from "../base/errors.ts";
import type { Service } from "../base/lifecycle.ts";
import { RESERVE_NAME } from "../shard/disk/reserve.ts";

/** How often the directory is measured. For 10 GB (about 5,000 files), that takes a fraction of a second in the thread pool. */
const MEASURE_EVERY_MS = 30_000;

export class DiskUse implements Service {
  /** The size of the data directory at the last measurement, or 0 before the first. */
  sizeBytes = 0;
  readonly #directory: string;
  readonly #clock: Clock;
  #timer: RepeatingTimer | undefined;
  #isStopped = false;
  #firstMeasure: Promise<void> = Promise.resolve();

  constructor(directory: string, clock: Clock) {
    this.#directory = directory;
    this.#clock = clock;
  }

  /** Starts measuring in the background, without waiting for the first result. */
  async start(): Promise<void> {
    this.#firstMeasure = this.measure().then(() => {
      if (!this.#isStopped) this.#timer = every(this.#clock, MEASURE_EVERY_MS, () => this.measure());
    });
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#timer?.stop();
    await this.#firstMeasure;
  }

  /**
   * Updates `sizeBytes`. If the files cannot be listed, the previous size is kept.
   * The disk watermark is derived from this size, and must not drop because of such a failure.
   */
  async measure(): Promise<void> {
    let total = 0;
    const entries = await listFiles(this.#directory).catch(() => undefined);
    if (entries === undefined) return;
    for (const entry of entries) {
      if (this.#isStopped) return;
      if (entry.name === RESERVE_NAME && entry.parentPath === this.#directory) continue;
      // A file may have gone since: the database and the log remove theirs all the time.
      total += (await stat(join(entry.parentPath, entry.name)).catch(() => undefined))?.size ?? 0;
    }
    this.sizeBytes = total;
  }
}

/** The files below a directory. Skips a subdirectory that has just been removed, or that is private, as `lost+found` is. */
async function listFiles(directory: string): Promise<Dirent[]> {
  const entries = await readdir(directory, { withFileTypes: true });
  const lists = [entries.filter((entry) => entry.isFile())];
  for (const { name } of entries.filter((entry) => entry.isDirectory())) {
    try {
      lists.push(await listFiles(join(directory, name)));
    } catch (error) {
      if (!["ENOENT", "EACCES", "EPERM"].includes(codeOf(error) ?? "")) throw error;
    }
  }
  return lists.flat();
}
