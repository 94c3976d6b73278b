/**
 * Adds records to batches. From feature level 6 on, it stores each long record as a head and a body.
 *
 * Invariants
 * 1. The data directory's format version is raised durably before a head or a long inline collection is written.
 *    Release 0.5.0 would misread both, and refuses the raised version.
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
  /** Raises the version of the data directory durably. @throws OperatingError as a write of the store does. */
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

  /** Must be called before each write of a batch that may hold records. */
  beforeWrite(): void {
    if (this.#version !== "needed") return;
    this.#deps.raiseVersion?.();
    this.#version = "raised";
  }

  /**
   * Whether the feature level allows a head and a body. A long collection proves level 6 by itself, because a follower can
   * receive such data before the topology with that level.
   */
  #maySplit(record: Buffer): boolean {
    return this.#deps.level() >= LONG_RECORDS_LEVEL || isLongCollection(record, 0, record.length);
  }
}
