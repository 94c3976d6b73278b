/**
 * The background check: reads the binlog and the database once in each period, so that damage is found while other replicas
 * are still whole. It spreads a pass over the period, and never reads faster than a fixed rate.
 *
 * `data-check.json` in the data directory lets a pass continue after a restart. If it is lost, a new pass begins.
 *
 *   {"engine": "RocksDB", "startedMs": 1798400000000, "finishedMs": 1797800000000, "position": "00…"}
 */

import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { type Clock, delay } from "../base/clock.ts";
import { codeOf } from "../base/errors.ts";
import type { Service } from "../base/lifecycle.ts";
import type { Logger } from "../base/log.ts";
import { Pace } from "../base/time/pace.ts";
import type { TimeAccount } from "../base/time/time-account.ts";
import type { Segment } from "../binlog/log-index.ts";
import { checkSegment } from "../binlog/segment-check.ts";
import type { DiskStore } from "../engine/store/disk-store.ts";
import { isStoreDamage } from "../engine/store/store.ts";

const DATA_CHECK_FILE = "data-check.json";
/** The highest rate at which the check reads: 32 MiB a second, or about 20 TB a week. */
const MAX_BYTES_PER_MS = (32 * 1024 * 1024) / 1000;
/** A pass of the check aims to finish within this fraction of `periodMs`. The rest is slack, in case the database grows. */
const PACE = 0.5;
/**
 * The longest pause between two steps. With longer pauses, a small database would be read a few blocks at a time, and stay half
 * checked for days.
 */
const MAX_PAUSE_MS = 1000;
const SAVE_EVERY_MS = 60_000;

export interface DataCheckDeps {
  readonly directory: string;
  readonly clock: Clock;
  readonly log: Pick<Logger, "info" | "warn">;
  readonly store: Pick<DiskStore, "check">;
  readonly segments: () => readonly Segment[];
  /**
   * Returns the time account that paces the check of binlog segments on the command thread. Called only if segments exist.
   * The check of the database needs no account, because it runs on other threads.
   */
  readonly account: () => TimeAccount;
  readonly onDamage: (error: unknown) => void;
}

interface Progress {
  /** When the last pass began and when the last complete one ended, in ms since 1970. */
  readonly startedMs: number;
  readonly finishedMs: number;
  /** Where the check of the database resumes. Set only during a pass. */
  readonly position?: string | undefined;
}

interface StoredProgress extends Progress {
  /** The storage engine that was checked. After a conversion, the file still describes the LevelDB database, and is ignored. */
  readonly engine: string;
}

export class DataCheck implements Service {
  /** The time between the starts of two passes, or 0 to switch the check off. A change applies within a second. */
  periodMs: number;
  checkedBytes = 0;
  readonly #deps: DataCheckDeps;
  readonly #stopping = new AbortController();
  #progress: Progress = { startedMs: 0, finishedMs: 0 };
  #savedMs = 0;
  #running: Promise<void> = Promise.resolve();
  /** All calls of `stop` share this write. A second one could truncate the file after a caller has been told that all work ended. */
  #finalSave: Promise<void> | undefined;

  constructor(periodMs: number, deps: DataCheckDeps) {
    this.periodMs = periodMs;
    this.#deps = deps;
  }

  /** When the last complete pass without damage ended, in ms since 1970; 0 if none has. */
  get finishedMs(): number {
    return this.#progress.finishedMs;
  }

  async start(): Promise<void> {
    this.#progress = await this.#load();
    this.#running = this.#run();
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#running;
    if (this.#progress.position !== undefined) this.#finalSave ??= this.#save();
    await this.#finalSave;
  }

  async #run(): Promise<void> {
    const { clock, log, onDamage } = this.#deps;
    while (!this.#stopping.signal.aborted) {
      try {
        await this.#pause(MAX_PAUSE_MS);
        // Use the absolute difference, because the clock may have been set back.
        const isDue = Math.abs(clock.wallMs() - this.#progress.startedMs) >= this.periodMs;
        if (this.periodMs > 0 && (isDue || this.#progress.position !== undefined)) await this.#pass();
      } catch (error) {
        if (isStoreDamage(error) || codeOf(error) === "BinlogCorrupt" || codeOf(error) === "EIO")
          return onDamage(error);
        // This error does not indicate damage, so the check is retried. For example, reads fail while the database is reopened.
        if (!this.#stopping.signal.aborted) log.warn({ error }, "the data check was interrupted, and will continue");
      }
    }
  }

  async #pass(): Promise<void> {
    const { clock, log, store, segments, account } = this.#deps;
    const startedMs = this.#progress.position === undefined ? clock.wallMs() : this.#progress.startedMs;
    if (this.#progress.position === undefined) {
      for (const segment of [...segments()]) {
        await checkSegment(segment, (sizeBytes) => this.#throttle(sizeBytes, 0), new Pace(account(), "check"));
      }
    }
    do {
      const { next, sizeBytes, share } = await store.check(this.#progress.position);
      const finishedMs = next === undefined ? clock.wallMs() : this.#progress.finishedMs;
      this.#progress = { startedMs, finishedMs, position: next };
      if (next === undefined || clock.monotonicMs() - this.#savedMs >= SAVE_EVERY_MS) await this.#save();
      await this.#throttle(sizeBytes, next === undefined ? 0 : share);
    } while (this.#progress.position !== undefined && this.periodMs > 0);
    const durationMs = this.#progress.finishedMs - startedMs;
    if (durationMs > MAX_PAUSE_MS) log.info({ durationMs }, "the data check found no damage");
  }

  async #throttle(sizeBytes: number, share: number): Promise<void> {
    this.checkedBytes += sizeBytes;
    await this.#pause(Math.max(sizeBytes / MAX_BYTES_PER_MS, Math.min(MAX_PAUSE_MS, PACE * share * this.periodMs)));
  }

  #pause(delayMs: number): Promise<void> {
    return delay(this.#deps.clock, delayMs, this.#stopping.signal);
  }

  async #load(): Promise<Progress> {
    try {
      const { engine, startedMs, finishedMs, position } = JSON.parse(
        await readFile(this.#path, "utf8"),
      ) as StoredProgress;
      const isValid = Number.isFinite(startedMs) && Number.isFinite(finishedMs) && /^[0-9a-f]*$/.test(position ?? "");
      if (isValid && engine === "RocksDB") return { startedMs, finishedMs, position };
    } catch {
      // The file is missing, or a crash has truncated it. The check then starts a new pass.
    }
    return this.#progress;
  }

  /** Saves the progress. Errors such as a full disk are ignored, because they lose only the progress. */
  async #save(): Promise<void> {
    this.#savedMs = this.#deps.clock.monotonicMs();
    const stored: StoredProgress = { engine: "RocksDB", ...this.#progress };
    await writeFile(this.#path, `${JSON.stringify(stored)}\n`).catch(() => undefined);
  }

  get #path(): string {
    return join(this.#deps.directory, DATA_CHECK_FILE);
  }
}
