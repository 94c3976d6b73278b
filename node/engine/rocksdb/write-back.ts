/**
 * Syncs the files of a flush or compaction while they grow (docs/decisions/0053-disk-reads.md#early-write-back).
 * RocksDB syncs a file only at its end. On a cloud volume, every read then waits behind tens of megabytes of writes.
 *
 * Invariants
 * 1. One sync runs at a time, on the thread pool, so a long sync delays neither the store's thread nor more than one pool thread.
 * 2. Durability does not depend on these syncs. Linux reports a write error to each descriptor, so RocksDB's own sync still sees it.
 */

import { statSync } from "node:fs";
import { open, readdir } from "node:fs/promises";
import { join } from "node:path";
import { type Clock, every, type RepeatingTimer } from "../../base/clock.ts";

export const POLL_MS = 25;
/** Polling ends after this long without a flush, a compaction or a call of `wake`. */
export const IDLE_MS = 500;
/** A sync costs a few disk operations of its own, so it waits for this much growth. */
export const STEP_BYTES = 1024 * 1024;
/** A flush and two compactions write six files at most, but newer files may be finished before them. */
export const WATCHED_FILES = 16;
/** The pause between two listings is about 50 times the CPU time of a listing. */
export const LISTING_PAUSE_MS_PER_FILE = 0.05;
const DATA_FILE = /^\d+\.(sst|blob)$/;

/** The database's directory. Each method fails if its file is gone. */
export interface DatabaseFiles {
  list(): Promise<readonly string[]>;
  sizeOf(name: string): number;
  sync(name: string): Promise<void>;
}

export interface WriteBackDeps {
  readonly clock: Clock;
  readonly files: DatabaseFiles;
  /** Whether a flush or a compaction is running. */
  readonly isWriting: () => boolean;
}

export class WriteBack {
  readonly #deps: WriteBackDeps;
  #timer: RepeatingTimer | undefined;
  /** The newest files, with their sizes at their last sync. */
  #syncedBytes = new Map<string, number>();
  #nextListingMs = 0;
  #activeMs = 0;

  constructor(deps: WriteBackDeps) {
    this.#deps = deps;
  }

  /** Reports a call to the database that may start a flush or a compaction. */
  wake(): void {
    const { clock } = this.#deps;
    this.#activeMs = clock.monotonicMs();
    this.#timer ??= every(clock, POLL_MS, () => this.#poll());
  }

  /** Resolves when no file is open any more. A thread that ended during a sync would keep the volume from being unmounted. */
  async stop(): Promise<void> {
    const timer = this.#timer;
    this.#timer = undefined;
    await timer?.stop();
  }

  async #poll(): Promise<void> {
    const { clock, isWriting } = this.#deps;
    if (isWriting()) {
      await this.#syncGrownFiles().catch(() => {});
      this.#activeMs = clock.monotonicMs();
    } else if (clock.monotonicMs() >= this.#activeMs + IDLE_MS) void this.stop();
  }

  async #syncGrownFiles(): Promise<void> {
    const { clock, files } = this.#deps;
    if (clock.monotonicMs() >= this.#nextListingMs) await this.#watchNewestFiles();
    for (const [name, syncedBytes] of this.#syncedBytes) {
      if (this.#timer === undefined) return;
      try {
        const sizeBytes = files.sizeOf(name);
        if (sizeBytes - syncedBytes < STEP_BYTES) continue;
        this.#syncedBytes.set(name, sizeBytes);
        await files.sync(name);
      } catch {
        this.#syncedBytes.delete(name);
      }
    }
  }

  async #watchNewestFiles(): Promise<void> {
    const { clock, files } = this.#deps;
    const names = await files.list();
    this.#nextListingMs = clock.monotonicMs() + names.length * LISTING_PAUSE_MS_PER_FILE;
    const newest = names
      .filter((name) => DATA_FILE.test(name))
      .sort((left, right) => Number.parseInt(left, 10) - Number.parseInt(right, 10))
      .slice(-WATCHED_FILES);
    this.#syncedBytes = new Map(newest.map((name) => [name, this.#syncedBytes.get(name) ?? 0]));
  }
}

export function openDatabaseFiles(location: string): DatabaseFiles {
  return {
    list: () => readdir(location),
    sizeOf: (name) => statSync(join(location, name)).size,
    async sync(name) {
      await using file = await open(join(location, name), "r");
      await file.datasync();
    },
  };
}
