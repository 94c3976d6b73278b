/**
 * Reclaims the space of dead values in RocksDB's blob files that also hold live values.
 *
 * It works in rounds. Each round copies the live values out of the oldest quarter of the files.
 * The disk watermark reserves room for that.
 * The addon's forced compaction is only a fallback, because it copies all values before it deletes any file.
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
  /** See Compactor. */
  compactAll(isForced: boolean): Promise<void>;
}

export class BlobCollector {
  readonly #store: BlobStore;
  readonly #mayWrite: (sizeBytes: number) => boolean;
  /** The oldest file, if a round has failed to free it. */
  #stuckFile: number | undefined;

  /** `mayWrite` is called before each compaction, with the bytes that the compaction may write. */
  constructor(store: BlobStore, mayWrite: (sizeBytes: number) => boolean) {
    this.#store = store;
    this.#mayWrite = mayWrite;
  }

  /**
   * Rewrites blob files until at most `leftBytes` are dead. It also stops when every file has been rewritten once, or when the
   * disk lacks room.
   */
  async collect(leftBytes: number): Promise<void> {
    let use = await this.#store.fileUse();
    const newest = use.blobs.at(-1)?.number ?? 0;
    for (;;) {
      const files = use.blobs.filter(({ number }) => number <= newest);
      if (sumBlobs(files, "deadBytes") <= leftBytes) return;
      const oldest = files[0]?.number;
      if (use.blobs.length < FILES_PER_REWRITTEN_FILE || oldest === this.#stuckFile) {
        // The watermark reserves no room for a forced compaction. With many files it takes long, so require twice the room, to
        // leave half for clients.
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
   * Runs a compaction that rewrites every SST file, and with them the oldest blob files.
   * RocksDB rewrites a last-level SST file only if newer keys overlap it. So this first writes two keys that span all data.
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
