/**
 * Receives a slot's data from a restore, on the slot's leader, while the table is closed to clients (docs/formats/standby.md,
 * "Copies in a restore").
 * The restore sends only records and pages. From these, the leader derives the database keys, expiry entries and key counts.
 * So it does not matter whether the source's counts were approximate. An approximate slot drops the expiry entries again.
 * Calls must not overlap.
 *
 * Invariants
 * 1. Every record belongs to the slot, and to a database that clients see. Database n gets key space n.
 * 2. The slot keeps its own time. It does not adopt the time of the table that was backed up.
 */

import { ByteReader } from "../../base/bytes/byte-reader.ts";
import { type EntryView, readEntry } from "../../base/bytes/entry-view.ts";
import { type HashKey, hash32 } from "../../base/bytes/hash.ts";
import { DatabaseMap } from "../../engine/format/database-map.ts";
import { expiryKey, isDataKey, KIND_PAGE, recordKey } from "../../engine/format/key-codec.ts";
import { saltOf } from "../../engine/format/keyspace-salt.ts";
import { hasRecordExpiry, recordDueMs, recordPayloadStart } from "../../engine/format/record-format.ts";
import { isHead } from "../../engine/long-records/head.ts";
import type { TableId } from "../../meta/ids.ts";
import { hashLayout, type SlotLayout, slotOf } from "../../meta/slot.ts";
import { DATABASE_COUNT } from "../../meta/tables/databases.ts";
import { type CopyShape, PAGE_TAG } from "../../meta/tables/restore-copies.ts";
import type { SnapshotEntry } from "../replica/replica-log.ts";
import type { CopyAtLeader } from "./copy-at-leader.ts";
import { KIND_LEVEL_MARK, LEVEL_MARK } from "./copy-level.ts";
import { refusal } from "./refusal.ts";

const GENERATION_BYTES = 8;
const NO_VALUE = Buffer.alloc(0);

export interface CopyRequest extends CopyShape {
  readonly slot: number;
  /** The estimated size of the copy. The disk must have room for it. */
  readonly sizeBytes: number;
}

/**
 * The slots into which a restore sends copies. Calls fail with the codes of standby-slot.ts.
 * Implemented by replication/standby/restored-slots.ts.
 */
export interface RestoredSlots {
  /**
   * Begins to receive restored data for a slot that this node leads, without changing the slot yet.
   * Returns the copy that takes the data, and the leader's term.
   */
  open(table: TableId, request: CopyRequest): Promise<{ readonly copy: RestoredCopy; readonly term: number }>;
  /**
   * Waits up to `timeoutMs` for the followers to catch up, and returns how many are still behind.
   * Fails if the slot's term is no longer `place.term`, because a later leader may lack the restored copy.
   */
  confirm(table: TableId, place: { readonly slot: number; readonly term: number }, timeoutMs: number): Promise<number>;
}

export interface RestoredSlot {
  readonly slot: number;
  readonly slots: number;
  readonly hashKey: HashKey;
  /** Called just before the copy replaces the slot's data. It can throw to prevent the replacement. */
  readonly check: () => void;
}

export class RestoredCopy {
  readonly #copy: CopyAtLeader;
  readonly #place: RestoredSlot;
  readonly #layout: SlotLayout;
  readonly #databases = DatabaseMap.first({ keyCount: 0, expiringCount: 0 });
  #sizeBytes = 0;

  constructor(copy: CopyAtLeader, place: RestoredSlot) {
    this.#copy = copy;
    this.#place = place;
    this.#layout = hashLayout(place.slots);
  }

  /**
   * Adds a chunk to the copy. The chunk may be buffered, so its memory must not be reused.
   * @throws OperatingError BadEntries, EntryTooNew, NoRoom or NotLeading. After an error, only `abort` may follow.
   */
  async write(chunk: Buffer): Promise<void> {
    const input = new ByteReader((problem) => this.#refuse(problem), chunk);
    const entries: SnapshotEntry[] = [];
    while (input.remaining > 0) {
      const tag = input.u8();
      if (tag === PAGE_TAG) this.#addPage(readEntry(input), entries);
      else if (tag === KIND_LEVEL_MARK) entries.push({ key: LEVEL_MARK.key, value: readEntry(input).value });
      else this.#addRecord(tag, readEntry(input), entries);
    }
    await this.#copy.write(entries);
  }

  /**
   * Durably replaces the slot's data with the copy.
   * @param signal aborts if the restore abandons the copy. The data is then not replaced, because that would erase whatever the
   * restore has written since.
   * @throws the same errors as `write`.
   */
  async apply(signal: AbortSignal): Promise<void> {
    await this.#copy.finish();
    const { keyCounts, expiringCounts, keptCount: keyCount } = this.#databases;
    const expiringCount = expiringCounts.reduce((sum, count) => sum + count, 0);
    const map = keyCount > (keyCounts[0] as number) && { databases: this.#databases.toRecord() };
    await this.#copy.applyCounted({ keyCount, expiringCount, sizeBytes: this.#sizeBytes, ...map }, () => {
      if (signal.aborted) throw refusal("NotLeading", `the copy of slot ${this.#place.slot} was given up`);
      this.#place.check();
    });
  }

  /** Discards the copy, unless `apply` has succeeded. It never rejects. */
  abort(): Promise<void> {
    return this.#copy.abort();
  }

  #addPage(page: EntryView, entries: SnapshotEntry[]): void {
    const { buf, keyStart, keyEnd, valueStart, valueEnd } = page;
    if (buf[keyStart] !== KIND_PAGE || !isDataKey(KIND_PAGE, keyEnd - keyStart)) throw this.#refuse("a bad page key");
    // Subtract 1, because a slot's size excludes each key's kind byte.
    this.#sizeBytes += keyEnd - keyStart - 1 + valueEnd - valueStart;
    entries.push(page);
  }

  #addRecord(database: number, { buf, keyStart, keyEnd, value }: EntryView, entries: SnapshotEntry[]): void {
    const { slot, hashKey } = this.#place;
    if (database >= DATABASE_COUNT) throw this.#refuse(`a record of database ${database}`);
    if (slotOf(buf, keyStart, keyEnd, this.#layout) !== slot) throw this.#refuse("a key of another slot");
    if (value.length < recordPayloadStart(value, 0)) throw this.#refuse("a record without its header");
    if (isHead(value, 0)) throw this.#refuse("a record with a reserved flag");
    const name = { buf, start: keyStart, end: keyEnd };
    const hash = hash32(hashKey, buf, keyStart, keyEnd);
    const key = recordKey({ generation: 0, keyspace: database }, hash, name);
    entries.push({ key: key.subarray(GENERATION_BYTES), value });
    this.#databases.count(database, 1, Number(hasRecordExpiry(value, 0)));
    this.#sizeBytes += keyEnd - keyStart + value.length;
    const expireAtMs = recordDueMs(value, 0);
    if (expireAtMs === 0) return;
    const due = expiryKey(0, { expireAtMs, hash: (hash ^ saltOf(database)) >>> 0 }, name);
    entries.push({ key: due.subarray(GENERATION_BYTES), value: NO_VALUE });
  }

  #refuse(problem: string): Error {
    return refusal("BadEntries", `the copy of slot ${this.#place.slot} has ${problem}`);
  }
}
