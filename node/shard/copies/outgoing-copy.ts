/** Reads a slot's snapshot in key order, for sending. The next batch is read from the database while the previous one is sent. */

import { sizeOfEntry } from "../../base/bytes/entry-view.ts";
import type { Pace } from "../../base/time/pace.ts";
import type { SlotRecord } from "../../engine/format/slot-record.ts";
import type { StoreIterator } from "../../engine/store/store.ts";
import type { SnapshotEntry, SnapshotSource } from "../replica/replica-log.ts";
import { readSlice } from "./incoming-copy.ts";

export class OutgoingCopy implements SnapshotSource {
  readonly position;
  readonly termEnds;
  readonly databases;
  readonly nowMs: number;
  readonly keyCount: number;
  readonly expiringCount: number;
  readonly sizeBytes: number;
  readonly #iterator: StoreIterator | undefined;
  readonly #pace: Pace;
  /** The entries that have been read but not returned yet, with the highest key first. */
  #slice: SnapshotEntry[] = [];
  #reading: Promise<SnapshotEntry[]> | undefined;

  /** `iterator` and `record` are undefined where the slot has never had data. */
  constructor(iterator: StoreIterator | undefined, record: SlotRecord | undefined, pace: Pace) {
    this.position = record?.applied ?? { term: 0, index: 0, crc: 0 };
    this.termEnds = record?.termEnds;
    this.databases = record?.databases;
    this.nowMs = record?.nowMs ?? 0;
    this.keyCount = record?.keyCount ?? 0;
    this.expiringCount = record?.expiringCount ?? 0;
    this.sizeBytes = record?.sizeBytes ?? 0;
    this.#iterator = iterator;
    this.#pace = pace;
  }

  async next(maxBytes: number): Promise<readonly SnapshotEntry[]> {
    const found: SnapshotEntry[] = [];
    for (let sizeBytes = 0; sizeBytes < maxBytes;) {
      if (this.#slice.length === 0) await this.#takeSlice();
      const entry = this.#slice.pop();
      if (entry === undefined) break;
      found.push(entry);
      sizeBytes += sizeOfEntry(entry);
    }
    return found;
  }

  async close(): Promise<void> {
    await this.#reading?.catch(() => undefined);
    await this.#iterator?.close();
  }

  async #takeSlice(): Promise<void> {
    this.#slice = (await (this.#reading ?? readSlice(this.#iterator))).reverse();
    if (this.#slice.length === 0) return;
    this.#reading = readSlice(this.#iterator);
    // Avoid an unhandled rejection. The error is thrown when the prefetched slice is awaited.
    this.#reading.catch(() => undefined);
    if (this.#pace.isOver()) await this.#pace.nextSlice();
  }
}
