/** Reads and changes a standby slot's record, source position and staged pieces, for one call on its leader. */

import type { SourcePosition } from "../../meta/tables/standby.ts";
import type { NamedQueues, QueuePlace } from "../named-queues.ts";
import { type OwnEntries, READ_BYTES } from "./own-entries.ts";
import { refusal } from "./refusal.ts";
import { EntryStream, type SourceEntry } from "./source-entries.ts";
import { type InternalString, pieceKey, positionKey, recordKey, type TableIdentity } from "./standby-keys.ts";
import {
  decodePosition,
  decodeRecord,
  encodePosition,
  encodeRecord,
  NO_RECORD,
  type StandbyRecord,
} from "./standby-record.ts";

/** The most pieces that one log entry deletes. Each may have to be looked up on disk. */
const DELETED_PIECES = 32;
/** To bound memory, the node loads only one staged entry of at least this size at a time, across all its slots. */
const QUEUED_ENTRY_BYTES = 4 * 1024 * 1024;

export class StoredStandby {
  readonly own: OwnEntries;
  record: StandbyRecord = NO_RECORD;
  applied: SourcePosition | undefined;
  readonly #identity: TableIdentity;

  constructor(own: OwnEntries, identity: TableIdentity) {
    this.own = own;
    this.#identity = identity;
  }

  /** Reads `record` and `applied` from the slot's data. */
  async load(): Promise<void> {
    const record = await this.own.read(recordKey(this.#identity));
    const position = await this.own.read(positionKey(this.#identity));
    this.record = record === undefined ? NO_RECORD : decodeRecord(record);
    this.applied = position && decodePosition(position);
  }

  /** Updates the record. A non-empty `piece` is stored in the same log entry. */
  async update(changes: Partial<StandbyRecord>, piece?: Buffer): Promise<void> {
    const { pieceCount } = this.record;
    const pieces = piece?.length ? [{ key: pieceKey(this.#identity, pieceCount), value: piece }] : [];
    const record = { ...this.record, ...changes, pieceCount: pieceCount + pieces.length };
    await this.own.write({ set: [...pieces, this.#encode(record)] });
    this.record = record;
  }

  /**
   * Discards the staged source entries. One log entry clears `record.staged` and applies `changes` to the record.
   * Deleting the stored pieces may take further log entries.
   */
  async clear(changes?: Partial<StandbyRecord>): Promise<void> {
    if (changes === undefined && this.record.staged === undefined && this.record.pieceCount === 0) return;
    do {
      const count = Math.min(this.record.pieceCount, DELETED_PIECES);
      const pieceCount = this.record.pieceCount - count;
      const record = { ...this.record, ...changes, staged: undefined, pieceCount };
      const remove = Array.from({ length: count }, (_, i) => pieceKey(this.#identity, pieceCount + i));
      await this.own.write({ set: [this.#encode(record)], remove });
      this.record = record;
    } while (this.record.pieceCount > 0);
  }

  /**
   * Encodes `record` and the source position `applied` as keys of the internal database.
   * The caller adds them to a received copy, so that they take effect atomically with the copy's data.
   */
  stringsOf(record: StandbyRecord, applied: SourcePosition): InternalString[] {
    return [this.#encode(record), { key: positionKey(this.#identity), value: encodePosition(applied) }];
  }

  /**
   * Yields the staged entries up to `lastIndex`, in batches of about READ_BYTES.
   * A batch is larger only if an entry spans several reads.
   */
  async *readEntries(lastIndex: number, queues: NamedQueues): AsyncGenerator<readonly SourceEntry[]> {
    const { pace } = this.own;
    const stream = new EntryStream();
    let place: QueuePlace | undefined;
    try {
      for await (const bytes of this.#readPieces()) {
        const entries: SourceEntry[] = [];
        for (const entry of stream.take(bytes)) {
          entries.push(entry);
          if (entry.index === lastIndex) return yield entries;
          if (pace.isDue(entries.length)) await pace.nextSlice();
        }
        yield entries;
        if (stream.openBytes < QUEUED_ENTRY_BYTES) {
          place?.leave();
          place = undefined;
        } else if (place === undefined) {
          place = queues.enter("standby");
          await place.before;
        }
      }
    } finally {
      place?.leave();
    }
  }

  async *#readPieces(): AsyncGenerator<Buffer> {
    const { own } = this;
    for (let number = 0; number < this.record.pieceCount; number++) {
      for (let offset = 0, isEnd = false; !isEnd; offset += READ_BYTES) {
        if (own.pace.isOver()) await own.pace.nextSlice();
        const bytes = await own.read(pieceKey(this.#identity, number), offset);
        if (bytes === undefined) throw refusal("BadEntries", `piece ${number} of the staged entries is missing`);
        isEnd = bytes.length < READ_BYTES;
        yield bytes;
      }
    }
  }

  #encode(record: StandbyRecord): InternalString {
    return { key: recordKey(this.#identity), value: encodeRecord(record) };
  }
}
