/**
 * Restores one slot at a time. Two kinds of data go straight to the target:
 * - the base copy's inline records (values without separate pages) whose keys the log never touches;
 * - the final values from a log that only sets and deletes strings.
 *
 * Everything else is rebuilt in a scratch database, and written from there.
 * That database's code is imported on demand, because loading it takes as long as restoring 20 MB.
 */

import { join } from "node:path";
import type { HashKey } from "../../node/base/bytes/hash.ts";
import type { Clock } from "../../node/base/clock.ts";
import { readU64, viewOf } from "../../node/binlog/entry.ts";
import type { PageSource, StoredRecord } from "../../node/commands/keys/stored-key.ts";
import { isIndexKind, pageKey, recordKeyOffset } from "../../node/engine/format/key-codec.ts";
import {
  endsWithLastField,
  hasAnyExpiry,
  isRecordExpired,
  isRecordTree,
  recordEndMs,
} from "../../node/engine/format/record-format.ts";
import type { Store, StoreIterator } from "../../node/engine/store/store.ts";
import type { TableId } from "../../node/meta/ids.ts";
import { INTERNAL_DATABASE } from "../../node/meta/tables/databases.ts";
import type { ExpiryMode } from "../../node/meta/tables/expiry-modes.ts";
import type { SnapshotEntry } from "../../node/shard/replica/replica-log.ts";
import type { WholeValue } from "../../operator/redis/writer/key-writer.ts";
import { isBatchFull } from "../../operator/redis/writer/piece-writer.ts";
import type { ArchivedTable, BaseCopy } from "../archive/objects.ts";
import { retimingOf } from "./core/expiries.ts";
import { ExpiryCounts } from "./core/expiry-counts.ts";
import { Overwrites } from "./core/overwrites.ts";
import type { TouchedKeys } from "./core/touched-keys.ts";
import type { Tally } from "./journal.ts";
import type { KeySink } from "./key-sink.ts";
import type { LogSpool } from "./log-spool.ts";
import type { RestoreStatus } from "./restore-status.ts";
import type { ScratchPlane, ScratchSlot } from "./scratch-plane.ts";
import { readSlotLog, type SlotLog, surveySlotLog } from "./slot-log.ts";
import { countExpiringFields, readLibraries, readValue } from "./stored-value.ts";

const MIB = 1024 * 1024;
/** Small slots share one scratch database until it holds this many bytes, because opening a new one is slow. */
const PLANE_BYTES = 32 * MIB;
const SLOT_OVERHEAD_BYTES = 64 * 1024;
const READ_RECORDS = 1000;
const READ_BYTES = MIB / 2;
/** The first byte of a snapshot entry's key (docs/formats/keys.md). */
export const KIND = { record: 1, expiry: 3, keyspaceRecord: 5 } as const;

export interface SlotJob extends SlotLog {
  readonly base: BaseCopy;
  readonly parts: AsyncIterable<Iterable<SnapshotEntry>>;
  /** How many bytes the restore's progress advances when this slot is done. */
  readonly sizeBytes: number;
}

/**
 * Narrows a slot's base copy and log to the keys of a partial restore.
 * It is used only if the log just sets or deletes those keys. Otherwise the whole slot is replayed.
 */
export type Shortcut = Required<Pick<SlotJob, "parts" | "isRelevant">>;

export interface SlotRestorerDeps {
  readonly table: ArchivedTable;
  readonly timeMs: number;
  readonly directory: string;
  readonly spool: LogSpool;
  readonly writer: KeySink;
  readonly status: RestoreStatus;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** The target's wall clock. */
  readonly nowMs: () => number;
  readonly expiries: ExpiryMode;
  /** How much longer the target is expected to stay closed for clients. */
  readonly closedForMs: () => number;
}

type RecordsByDatabase = Map<number, StoredRecord[]>;

function addRecord(byDatabase: RecordsByDatabase, database: number, record: StoredRecord): void {
  const records = byDatabase.get(database);
  if (records === undefined) byDatabase.set(database, [record]);
  else records.push(record);
}

export function hashKeyOf({ hashSeed }: ArchivedTable): HashKey {
  const seed = Buffer.from(hashSeed, "hex");
  return { k0: seed.readInt32BE(0), k1: seed.readInt32BE(4) };
}

export class SlotRestorer {
  /** The counts of the slots, keys and libraries passed to the writer so far. */
  readonly tally: Tally;
  readonly #deps: SlotRestorerDeps;
  readonly #hashKey: HashKey;
  readonly #expiryCounts: ExpiryCounts;
  #plane: ScratchPlane | undefined;
  #planeBytes = 0;
  #slotEndBytes = 0;

  constructor(from: Tally, deps: SlotRestorerDeps) {
    this.tally = { ...from };
    this.#expiryCounts = new ExpiryCounts(from.expiryCounts);
    this.#deps = deps;
    this.#hashKey = hashKeyOf(deps.table);
  }

  /** Resolves when the writer has been given all keys of the slot. */
  async restore(whole: SlotJob, shortcut?: Shortcut): Promise<void> {
    const { spool, status } = this.#deps;
    this.#slotEndBytes = status.doneBytes + whole.sizeBytes;
    const narrow = { ...whole, ...shortcut };
    const log = await surveySlotLog(narrow, this.#deps, this.#hashKey);
    const job = log instanceof Overwrites ? narrow : whole;
    let scratch = log instanceof Overwrites ? undefined : await this.#beginScratch(job);
    for await (const entries of job.parts) {
      const rest = await this.#writeUntouched(entries, job.base, log);
      if (rest.length === 0) continue;
      scratch ??= await this.#beginScratch(job);
      await scratch.install(rest);
      this.#noteScratch(rest.reduce((sum, { key, value }) => sum + key.length + value.length, 0));
    }
    await scratch?.commit();
    if (log instanceof Overwrites) await this.#writeOverwrites(job, log);
    else await this.#replay(job, scratch as ScratchSlot);
    spool.remove(job.slot);
    if (scratch !== undefined) await this.#writeScratch(scratch);
    if (this.#planeBytes >= PLANE_BYTES) await this.close();
    status.doneBytes = this.#slotEndBytes;
    this.tally.expiryCounts = this.#expiryCounts.save(this.#deps.nowMs());
    this.tally.doneSlots++;
  }

  /** Frees the scratch database. */
  async close(): Promise<void> {
    const plane = this.#plane;
    this.#plane = undefined;
    this.#planeBytes = 0;
    await plane?.close();
  }

  async #beginScratch({ slot, base }: SlotJob): Promise<ScratchSlot> {
    const { directory, table, clock } = this.#deps;
    if (this.#plane === undefined) {
      const { ScratchPlane } = await import("./scratch-plane.ts");
      const options = { directory: join(directory, `plane-${slot}`), table: table.id as TableId };
      const isApproximate = table.keyCount === "Approximate";
      this.#plane = new ScratchPlane({ ...options, hashKey: this.#hashKey, isApproximate }, clock);
      await this.#plane.start();
    }
    this.#planeBytes += SLOT_OVERHEAD_BYTES;
    return await this.#plane.begin(slot, base);
  }

  /**
   * Writes a base copy's small values straight to the target, if the log does not touch their keys.
   * Returns the entries that must go through the scratch database instead.
   * Entries of the expiry index and the ordered index are dropped, because that database uses neither.
   */
  async #writeUntouched(
    entries: Iterable<SnapshotEntry>,
    base: BaseCopy,
    log: Overwrites | TouchedKeys,
  ): Promise<SnapshotEntry[]> {
    const keyspaces = base.databases?.states.map(({ keyspace }) => keyspace) ?? [0];
    const byDatabase: RecordsByDatabase = new Map();
    const rest: SnapshotEntry[] = [];
    for (const entry of entries) {
      const { key, value } = entry;
      const kind = key[0];
      if (kind === KIND.expiry || isIndexKind(kind as number)) continue;
      const hashAt = kind === KIND.record ? 1 : 5;
      const isRecord = kind === KIND.record || kind === KIND.keyspaceRecord;
      const database = isRecord ? keyspaces.indexOf(kind === KIND.record ? 0 : key.readUInt32BE(1)) : -1;
      if (database < 0) {
        rest.push(entry);
        continue;
      }
      const name = key.subarray(hashAt + 4);
      const isReplayed = !(log instanceof Overwrites);
      if (!isReplayed && log.has(database, name)) continue;
      if (isRecordTree(value, 0) || (isReplayed && log.has(key.readUInt32BE(hashAt)))) rest.push(entry);
      else addRecord(byDatabase, database, { key: name, value });
    }
    await this.#writeInline(byDatabase);
    return rest;
  }

  async #writeOverwrites(job: SlotJob, overwrites: Overwrites): Promise<void> {
    for await (const bodies of readSlotLog(job, this.#deps)) {
      const byDatabase: RecordsByDatabase = new Map();
      const add = (database: number, record: StoredRecord) => addRecord(byDatabase, database, record);
      for (const body of bodies) overwrites.takeEntry(body, add);
      await this.#writeInline(byDatabase);
    }
  }

  async #writeInline(byDatabase: RecordsByDatabase): Promise<void> {
    const pages = { hashKey: this.#hashKey, readPage: () => undefined };
    for (const [database, records] of byDatabase) await this.#write(records, { database, pages, weight: 1 });
  }

  async #replay(job: SlotJob, scratch: ScratchSlot): Promise<void> {
    for await (const bodies of readSlotLog(job, this.#deps)) {
      await scratch.replay(bodies);
      this.#noteScratch(bodies.reduce((sum, body) => sum + body.length, 0));
    }
  }

  async #writeScratch(scratch: ScratchSlot): Promise<void> {
    const { store } = this.#plane as ScratchPlane;
    const stored = await scratch.open();
    try {
      for (const [database, records] of stored.databases.entries()) await this.#writeStored(store, database, records);
    } finally {
      await stored.close();
    }
  }

  async #writeStored(store: Store, database: number, iterator: StoreIterator): Promise<void> {
    for (let reading = iterator.next(READ_RECORDS, READ_BYTES); ;) {
      const entries = await reading;
      if (entries[0] === undefined) return;
      reading = iterator.next(READ_RECORDS, READ_BYTES);
      reading.catch(() => {});
      const generation = readU64(viewOf(entries[0].key), 0);
      const pages: PageSource = {
        hashKey: this.#hashKey,
        readPage: (tree, page) => store.getSync(pageKey(generation, tree, page)),
      };
      const records = entries.map(({ key, value }) => ({ key: key.subarray(recordKeyOffset(key)), value }));
      await this.#write(records, { database, pages, weight: 0.5 });
    }
  }

  /**
   * Passes the unexpired records to the writer, and counts them.
   * @param how.weight the fraction of their bytes to add to the progress.
   * It is 0.5 for records from the scratch database, because half was counted when they entered it.
   */
  async #write(
    records: readonly StoredRecord[],
    { database, pages, weight }: { readonly database: number; readonly pages: PageSource; readonly weight: number },
  ): Promise<void> {
    const { writer, status, timeMs, nowMs, expiries, closedForMs } = this.#deps;
    const { tally } = this;
    const onSent = (sizeBytes: number) => this.#advance(weight * sizeBytes);
    const taken = records.filter(
      (record) => !isRecordExpired(record.value, 0, timeMs) && writer.takes(database, record),
    );
    if (database === INTERNAL_DATABASE) {
      for (const library of taken.flatMap((record) => [...readLibraries(record, pages)])) {
        await writer.writeLibrary?.(library);
        tally.libraryCount++;
      }
      return;
    }
    const readTimes = () => {
      const targetMs = nowMs();
      const opensMs = Math.ceil(targetMs + closedForMs());
      return { targetMs, opensMs, ...retimingOf(expiries, { momentMs: timeMs, nowMs: targetMs, opensMs }) };
    };
    let times = readTimes();
    let values: WholeValue[] = [];
    let sizeBytes = 0;
    const flush = async () => {
      await writer.write(database, values);
      onSent(sizeBytes);
      status.keyCount = tally.keyCount;
      values = [];
      sizeBytes = 0;
      times = readTimes();
    };
    for (const record of taken) {
      if (hasAnyExpiry(record.value, 0)) {
        if (!this.#noteExpired(record, pages, times.goneUntilMs)) {
          writer.noteExpired?.(database, record.key);
          continue;
        }
        if (expiries === "shift") {
          tally.shiftedFromMs = times.opensMs;
          tally.earliestShiftMs = Math.min(tally.earliestShiftMs ?? times.opensMs, times.opensMs);
        }
      }
      const value = readValue(record, pages, times);
      tally.keyCount++;
      const endMs = times.retime(recordEndMs(record.value, 0));
      if (endMs === 0) tally.lastingCount++;
      else this.#expiryCounts.add(endMs, times.targetMs);
      if ("fill" in value) {
        await writer.writeLarge(database, value, onSent);
        times = readTimes();
      } else {
        values.push(value);
        sizeBytes += value.key.length + value.data.length;
        if (isBatchFull(values.length, sizeBytes)) await flush();
      }
    }
    await flush();
  }

  /**
   * Counts the key, or its hash fields, as expired if they expire between the restored moment and `untilMs`.
   * Returns whether the key still exists at `untilMs`.
   */
  #noteExpired(record: StoredRecord, pages: PageSource, untilMs: number): boolean {
    const { tally } = this;
    const isGone = isRecordExpired(record.value, 0, untilMs);
    if (isGone) tally.expiredCount++;
    if (!isGone || endsWithLastField(record.value, 0)) {
      const fieldCount = countExpiringFields(record, pages, { afterMs: this.#deps.timeMs, untilMs });
      tally.expiredFieldCount = (tally.expiredFieldCount ?? 0) + fieldCount;
    }
    return !isGone;
  }

  /**
   * Counts bytes that enter the scratch database.
   * Half of them count as progress now, and half when they are written to the target.
   */
  #noteScratch(sizeBytes: number): void {
    this.#planeBytes += sizeBytes;
    this.#advance(sizeBytes / 2);
  }

  #advance(sizeBytes: number): void {
    const { status, signal } = this.#deps;
    signal.throwIfAborted();
    status.doneBytes = Math.min(this.#slotEndBytes, status.doneBytes + sizeBytes);
  }
}
