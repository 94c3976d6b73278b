/**
 * Adds records to database batches. It stores each long record as a head and a body.
 *
 * Invariants
 * 1. Release 0.5.0 would misread heads and long inline collections. So before the first of them is written, the data directory's
 *    format version is durably raised to a version that 0.5.0 refuses. The same holds for approximate slots and 0.6.0.
 * 2. A body precedes its head in a batch. So a partly written batch can leave a body without its head, but never the reverse.
 */

import type { LaterFormat } from "../data-directory.ts";
import { bodyKey } from "../format/key-codec.ts";
import type { StoreBatch } from "../store/store.ts";
import { encodeHead, LONG_RECORD_BYTES } from "./head.ts";

export type BatchOutput = Pick<StoreBatch, "put" | "delete">;

export interface RecordWriterDeps {
  /**
   * Durably raises the data directory's format version, so that releases without `format` refuse the directory.
   * @throws OperatingError with the same codes as `Store.write`.
   */
  readonly raiseVersion?: ((format: LaterFormat) => void) | undefined;
}

export class RecordWriter {
  readonly #deps: RecordWriterDeps;
  readonly #versions: Record<LaterFormat, "unchanged" | "needed" | "raised"> = {
    longRecords: "unchanged",
    approximateSlots: "unchanged",
  };

  constructor(deps: RecordWriterDeps) {
    this.#deps = deps;
  }

  /**
   * Adds a record to `out`, and returns whether it got a body.
   * If it did not, the caller must delete any body of the key's previous value.
   */
  put(out: BatchOutput, key: Buffer, record: Buffer): boolean {
    if (record.length < LONG_RECORD_BYTES) {
      out.put(key, record);
      return false;
    }
    this.noteFormat("longRecords");
    out.put(bodyKey(key), record);
    out.put(key, encodeHead(record));
    return true;
  }

  /** Notes that the next batch may hold `format`. */
  noteFormat(format: LaterFormat): void {
    if (this.#versions[format] === "unchanged") this.#versions[format] = "needed";
  }

  /**
   * Raises the data directory's format version for the formats that have been noted.
   * Call it before writing any batch that may hold records.
   */
  beforeWrite(): void {
    for (const format of ["approximateSlots", "longRecords"] as const) {
      if (this.#versions[format] !== "needed") continue;
      this.#deps.raiseVersion?.(format);
      this.#versions[format] = "raised";
    }
  }
}
