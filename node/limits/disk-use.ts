/**
 * Periodically measures the size of a node's data directory, without the file that reserves space for a full disk.
 * It examines one file at a time, so that it does not delay other disk work.
 */

import type { Dirent } from "node:fs";
import { readdir, stat } from "node:fs/promises";
import { join } from "node:path";
import { type Clock, every, type RepeatingTimer } from "../base/clock.ts";
import { codeOf } from "../base/errors.ts";
import type { Service } from "../base/lifecycle.ts";
import type { Logger } from "../base/log.ts";
import { RESERVE_NAME } from "../shard/disk/reserve.ts";

/** Measuring 10 GB, or about 5,000 files, takes a fraction of a second in the thread pool. */
const MEASURE_EVERY_MS = 30_000;

/** How many SST files the database can keep open, and the logger for the warning when it has more. */
export interface TableLimit {
  readonly openTables: number;
  readonly log: Pick<Logger, "warn">;
}

export class DiskUse implements Service {
  /** As of the last measure; 0 before the first. */
  sizeBytes = 0;
  readonly #directory: string;
  readonly #clock: Clock;
  #timer: RepeatingTimer | undefined;
  /** Undefined once the warning is given. */
  #tableLimit: TableLimit | undefined;
  #isStopped = false;
  #firstMeasure: Promise<void> = Promise.resolve();

  constructor(directory: string, clock: Clock, tableLimit?: TableLimit) {
    this.#tableLimit = tableLimit;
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

  /** Keeps the last size if the files cannot be listed, because a size that is too small would lower the watermark. */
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
    const database = join(this.#directory, "database");
    this.#checkTables(
      entries.filter(({ parentPath, name }) => parentPath === database && name.endsWith(".ldb")).length,
    );
  }

  #checkTables(tableCount: number): void {
    if (this.#tableLimit === undefined || tableCount <= this.#tableLimit.openTables) return;
    const { openTables, log } = this.#tableLimit;
    this.#tableLimit = undefined;
    log.warn(
      { tableCount, openTables },
      "the database has more SST files than this node can keep open, so uncached reads are slow: raise its memory limit",
    );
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
