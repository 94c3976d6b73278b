/**
 * Tracks the peak data size of each slot generation since its last compaction.
 * If a generation is now smaller than its peak, the difference is deleted data that a compaction can free.
 *
 * The peaks survive restarts in `slot-peaks.json` in the data directory.
 * If that file is lost, earlier deletes are noticed only if the database's files are much larger than its data.
 *
 *   {"peaks": [[7, 52428800], [8, 4096]], "compactedBytes": 31457280}
 */

import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { Generation } from "../../engine/format/key-codec.ts";

const SLOT_PEAKS_FILE = "slot-peaks.json";
/** The file is rewritten only after the peaks have changed by this many bytes in total. */
const SAVE_FROM_BYTES = 1024 * 1024;

export class SlotPeaks {
  /** The smallest total size that the database's files have had since the last full compaction. */
  compactedBytes = 0;
  readonly #path: string;
  #peaks = new Map<Generation, number>();
  #unsavedBytes = 0;

  constructor(directory: string) {
    this.#path = join(directory, SLOT_PEAKS_FILE);
  }

  get generations(): Generation[] {
    return [...this.#peaks.keys()];
  }

  of(generation: Generation): number {
    return this.#peaks.get(generation) ?? 0;
  }

  raise(sizes: ReadonlyMap<Generation, number>): void {
    for (const [generation, size] of sizes) if (size > this.of(generation)) this.set(generation, size);
  }

  /** Sets a generation's peak size. A size of 0 removes its entry. */
  set(generation: Generation, size: number): void {
    this.#unsavedBytes += Math.abs(size - this.of(generation));
    if (size > 0) this.#peaks.set(generation, size);
    else this.#peaks.delete(generation);
  }

  noteAllCompacted(fileBytes: number): void {
    this.compactedBytes = fileBytes;
    this.#unsavedBytes += SAVE_FROM_BYTES;
  }

  async load(): Promise<void> {
    try {
      const { peaks, compactedBytes } = JSON.parse(await readFile(this.#path, "utf8"));
      this.#peaks = new Map(peaks.filter((pair: unknown[]) => pair.length === 2 && pair.every(isCount)));
      this.compactedBytes = isCount(compactedBytes) ? compactedBytes : 0;
    } catch {
      // The file is missing, or a crash has truncated it. Start without saved peaks.
    }
  }

  /** Saves the peaks if they have changed enough. If the write fails, as on a full disk, the next call retries it. */
  async save(): Promise<void> {
    if (this.#unsavedBytes < SAVE_FROM_BYTES) return;
    const text = JSON.stringify({ peaks: [...this.#peaks], compactedBytes: this.compactedBytes });
    const unsavedBytes = this.#unsavedBytes;
    this.#unsavedBytes = 0;
    await writeFile(this.#path, text).catch(() => {
      this.#unsavedBytes += unsavedBytes;
    });
  }
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}
