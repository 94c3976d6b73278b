/**
 * Puts records into batches, from feature level 6 on each long one as a head and a body.
 *
 * Invariants
 * 1. Release 0.5.0 would misread a head or a long inline collection. So the data directory durably has a version which that
 *    release refuses before a batch with either is written.
 * 2. A body precedes its head in a batch. The first part of a split batch may therefore end with a lone body, but not a lone head.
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

  /** Returns whether the record got a body. If not, the caller deletes the body that an earlier value of the key may have had. */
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

  /** A follower can get data of level 6 before it gets the topology with that level. A long collection proves the level. */
  #maySplit(record: Buffer): boolean {
    return this.#deps.level() >= LONG_RECORDS_LEVEL || isLongCollection(record, 0, record.length);
  }
}
