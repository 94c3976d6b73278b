/**
 * Reclaims the space of deleted values in RocksDB's blob files. A file cannot be removed while it still holds a live value.
 *
 * The collector works in rounds. Each round copies the live values out of the oldest quarter of the files.
 * The disk watermark reserves room for one round.
 * A forced compaction is only the fallback, because it needs more room: it copies all values before it deletes any file.
 */

import { generationRange } from "../../engine/format/key-codec.ts";
import {
  blobCompactionBytes,
  FILES_PER_REWRITTEN_FILE,
  type FileUse,
  sumBlobs,
} from "../../engine/rocksdb/blob-files.ts";
import type { Store } from "../../engine/store/store.ts";
import { wholeBytes } from "./compaction-room.ts";

/** Two keys that sort before and after all data. No slot uses their generations (docs/formats/keys.md). */
const MARK_KEYS = [generationRange(0).gte, generationRange(Number.MAX_SAFE_INTEGER - 1).lt];
const EMPTY = Buffer.alloc(0);

export interface BlobStore extends Pick<Store, "newBatch" | "write"> {
  fileUse(): Promise<FileUse>;
  /** Compacts the whole database. With `isForced`, it also rewrites the last level and all live values in blob files. */
  compactAll(isForced: boolean): Promise<void>;
}

export class BlobCollector {
  readonly #store: BlobStore;
  readonly #mayWrite: (sizeBytes: number) => boolean;
  /** The number of a blob file that a normal compaction failed to free. If it is still the oldest, a forced compaction is used. */
  #stuckFile: number | undefined;

  /** @param mayWrite Called before each compaction with an upper bound for its output. If it returns false, `collect` stops. */
  constructor(store: BlobStore, mayWrite: (sizeBytes: number) => boolean) {
    this.#store = store;
    this.#mayWrite = mayWrite;
  }

  /**
   * Rewrites blob files until they hold at most `leftBytes` of deleted or overwritten values.
   * Stops earlier if every file has been rewritten once, or if the disk lacks room.
   */
  async collect(leftBytes: number): Promise<void> {
    let use = await this.#store.fileUse();
    const newest = use.blobs.at(-1)?.number ?? 0;
    for (;;) {
      const files = use.blobs.filter(({ number }) => number <= newest);
      if (sumBlobs(files, "deadBytes") <= leftBytes) return;
      const oldest = files[0]?.number;
      if (use.blobs.length < FILES_PER_REWRITTEN_FILE || oldest === this.#stuckFile) {
        // Fall back to a forced compaction, which copies all live values. The disk watermark reserves no space for that.
        // With many files it takes long, so require twice the space. The other half is for what clients write meanwhile.
        const factor = use.blobs.length < FILES_PER_REWRITTEN_FILE ? 1 : 2;
        if (this.#mayWrite(wholeBytes(use, factor * sumBlobs(use.blobs, "liveBytes"))))
          await this.#store.compactAll(true);
        return;
      }
      if (!this.#mayWrite(wholeBytes(use, blobCompactionBytes(use)))) return;
      await this.#rewriteOldest();
      use = await this.#store.fileUse();
      if (use.blobs[0]?.number === oldest) this.#stuckFile = oldest;
    }
  }

  /**
   * Runs a compaction that rewrites every SST file, which also makes RocksDB rewrite its oldest blob files.
   * RocksDB skips a last-level SST file unless newer keys overlap it.
   * To force that overlap, this first writes two temporary keys, one before and one after all data.
   */
  async #rewriteOldest(): Promise<void> {
    const store = this.#store;
    const marks = store.newBatch();
    for (const key of MARK_KEYS) marks.put(key, EMPTY);
    await store.write(marks, { sync: false });
    await store.compactAll(false);
    const removal = store.newBatch();
    for (const key of MARK_KEYS) removal.delete(key);
    await store.write(removal, { sync: false });
  }
}
