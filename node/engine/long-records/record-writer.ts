/**
 * Adds records to database batches. From feature level 6 on, it stores each long record as a head and a body.
 *
 * Invariants
 * 1. Release 0.5.0 would misread heads and long inline collections. So before the first of them is written, the data directory's
 *    format version is durably raised to a version that 0.5.0 refuses.
 * 2. A body precedes its head in a batch. So a partly written batch can leave a body without its head, but never the reverse.
 */

import { LONG_RECORDS_LEVEL } from "../../meta/protocol-version.ts";
import { bodyKey } from "../format/key-codec.ts";
import { isLongCollection } from "../format/record-format.ts";
import type { StoreBatch } from "../store/store.ts";
import { encodeHead, LONG_RECORD_BYTES } from "./head.ts";

export type BatchOutput = Pick<StoreBatch, "put" | "delete">;

export interface RecordWriterDeps {
  /** The cluster's feature level, as far as this node knows it. */
  readonly level: () => number;
  /**
   * Durably raises the data directory's format version, so that releases without long records refuse the directory.
   * @throws OperatingError with the same codes as `Store.write`.
   */
  readonly raiseVersion?: (() => void) | undefined;
}

export class RecordWriter {
  readonly #deps: RecordWriterDeps;
  #version: "unchanged" | "needed" | "raised" = "unchanged";

  constructor(deps: RecordWriterDeps) {
    this.#deps = deps;
  }

  /**
   * Adds a record to `out`, and returns whether it got a body. If it did not, the caller must delete any body of the key's
   * previous value.
   */
  put(out: BatchOutput, key: Buffer, record: Buffer): boolean {
    if (record.length < LONG_RECORD_BYTES || !this.#maySplit(record)) {
      out.put(key, record);
      return false;
    }
    if (this.#version === "unchanged") this.#version = "needed";
    out.put(bodyKey(key), record);
    out.put(key, encodeHead(record));
    return true;
  }

  /**
   * Raises the data directory's format version once `put` has encoded the first long record.
   * Call it before writing any batch that may hold records.
   */
  beforeWrite(): void {
    if (this.#version !== "needed") return;
    this.#deps.raiseVersion?.();
    this.#version = "raised";
  }

  /**
   * Whether the record may be stored as a head and a body, which needs feature level 6.
   * A follower may receive data of level 6 before it learns of that level from the topology.
   * So a long inline collection is always allowed, because only level 6 creates such a collection.
   */
  #maySplit(record: Buffer): boolean {
    return this.#deps.level() >= LONG_RECORDS_LEVEL || isLongCollection(record, 0, record.length);
  }
}
