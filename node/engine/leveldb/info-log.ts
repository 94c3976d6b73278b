/**
 * Counts LevelDB's compactions and write stalls by parsing its info log. That is the file LOG, which is new at each opening.
 * LevelDB's properties are not used: they do not report stalls, and reading them takes the database's mutex on the main thread.
 *
 *   2026/01/31-12:00:00.000100 7f3c Compacting 4@0 + 1@1 files             a compaction begins
 *   2026/01/31-12:00:00.000200 7f3d Too many L0 files; waiting...          a stall begins (also "Current memtable full")
 *   2026/01/31-12:00:00.000300 7f3c compacted to: files[ 0 2 0 0 0 0 0 ]   the compaction ends
 *   2026/01/31-12:00:00.000400 7f3c Level-0 table #9: started              the stall has ended: the writer has a new memtable
 *
 * Before LevelDB stops writes, it first delays each write by 1 ms. Those delays are not logged, so they are not counted.
 */

import { open } from "node:fs/promises";
import { join } from "node:path";
import { NO_STATISTICS, type StoreStatistics } from "../store/statistics.ts";

/** How much of the log is read and parsed at a time: about 400 lines. */
const CHUNK_BYTES = 32 * 1024;
const EVENT =
  /^(\d{4})\/(\d\d)\/(\d\d)-(\d\d:\d\d:\d\d)(\.\d+) \w+ (Compacting|compacted to|Current memtable full|Too many L0 files|Level-0 table #\d+: started)/gm;

/** Tails the LOG file for as long as the database stays open. */
export class InfoLog {
  readonly #path: string;
  readonly #counts = { ...NO_STATISTICS };
  #offset = 0;
  #compactingSinceMs: number | undefined;
  #stalledSinceMs: number | undefined;
  #reading: Promise<StoreStatistics> | undefined;

  constructor(location: string) {
    this.#path = join(location, "LOG");
  }

  /** Reads the lines that are new since the last call. */
  read(): Promise<StoreStatistics> {
    this.#reading ??= this.#readNew().finally(() => {
      this.#reading = undefined;
    });
    return this.#reading;
  }

  async #readNew(): Promise<StoreStatistics> {
    const file = await open(this.#path);
    try {
      const chunk = Buffer.allocUnsafe(CHUNK_BYTES);
      for (let isFull = true; isFull; ) {
        const { bytesRead } = await file.read(chunk, 0, CHUNK_BYTES, this.#offset);
        const text = chunk.toString("latin1", 0, bytesRead);
        isFull = bytesRead === CHUNK_BYTES;
        // Leave an unfinished line for the next read. Skip a line that is longer than a chunk, because no event is that long.
        const length = text.lastIndexOf("\n") + 1 || (isFull ? bytesRead : 0);
        this.#offset += length;
        for (const [, year, month, day, time, fraction, event = ""] of text.slice(0, length).matchAll(EVENT)) {
          this.#note(event, Date.parse(`${year}-${month}-${day}T${time}`) + 1000 * Number(fraction));
        }
      }
    } finally {
      await file.close();
    }
    return { ...this.#counts };
  }

  #note(event: string, atMs: number): void {
    const counts = this.#counts;
    if (event === "Compacting") this.#compactingSinceMs = atMs;
    else if (event === "compacted to") {
      counts.compactionCount++;
      counts.compactionMs += elapsedMs(this.#compactingSinceMs ?? atMs, atMs);
      this.#compactingSinceMs = undefined;
    } else if (event.endsWith("started")) {
      counts.stallMs += elapsedMs(this.#stalledSinceMs ?? atMs, atMs);
      this.#stalledSinceMs = undefined;
    } else if (this.#stalledSinceMs === undefined) {
      // Count only the first line of a stall. A writer that is woken too early logs the line again.
      counts.stallCount++;
      this.#stalledSinceMs = atMs;
    }
  }
}

/** Returns the elapsed time, or 0 if the clock was set back or a time could not be parsed. */
function elapsedMs(fromMs: number, toMs: number): number {
  return toMs > fromMs ? toMs - fromMs : 0;
}
