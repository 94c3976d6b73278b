/**
 * Frees the blob files in which live values lie among dead ones.
 *
 * It works in rounds. A round copies the live values of the oldest quarter of the files, for which the disk watermark keeps room.
 * The addon's forced compaction would copy all values before it deleted any file, so it is used only if rounds cannot go on.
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

/** These keys lie before and behind all data. No slot has their generations (docs/formats/keys.md). */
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

  /** @param mayWrite is asked before each compaction. */
  constructor(store: BlobStore, mayWrite: (sizeBytes: number) => boolean) {
    this.#store = store;
    this.#mayWrite = mayWrite;
  }

  /** Ends when at most `leftBytes` are dead, when every file has been rewritten once, or when the room does not suffice. */
  async collect(leftBytes: number): Promise<void> {
    let use = await this.#store.fileUse();
    const newest = use.blobs.at(-1)?.number ?? 0;
    for (;;) {
      const files = use.blobs.filter(({ number }) => number <= newest);
      if (sumBlobs(files, "deadBytes") <= leftBytes) return;
      const oldest = files[0]?.number;
      if (use.blobs.length < FILES_PER_REWRITTEN_FILE || oldest === this.#stuckFile) {
        // The watermark does not cover this compaction, so a long one must leave as much again to clients.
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

  /** RocksDB rewrites an SST file of the last level only if newer keys overlap it. Two keys around all data overlap every file. */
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
