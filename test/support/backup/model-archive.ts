/**
 * A small model of a table's leaders and archivers that writes a real archive into memory. The archivers use the real `TableLog`
 * for their decisions. A slot's data is just its list of log entries, so a restore can be checked by their CRCs.
 */

import { crc32 } from "node:zlib";
import { expect } from "vitest";
import { walkChains } from "../../../backup/archive/chains.ts";
import { packDocument } from "../../../backup/archive/container.ts";
import { countedRuns, type LogPosition } from "../../../backup/archive/core/chain.ts";
import { readObject } from "../../../backup/archive/documents.ts";
import { newestLogKeys, readLogHeader } from "../../../backup/archive/log-reader.ts";
import { findMoment, type MomentQuery } from "../../../backup/archive/moments.ts";
import * as names from "../../../backup/archive/names.ts";
import {
  type ArchivedTable,
  archivedTableSchema,
  entriesOfRun,
  type LogHeader,
  packLog,
  packPart,
  unpackLog,
  unpackPart,
} from "../../../backup/archive/objects.ts";
import { type SealedLog, TableLog } from "../../../backup/archiver/core/table-log.ts";
import type { ObjectStore } from "../../../backup/store/object-store.ts";
import { ByteWriter } from "../../../node/base/bytes/byte-writer.ts";
import type { Prng } from "../../../node/base/prng.ts";
import { EntryHeader, readHeader, viewOf, writeHeader } from "../../../node/binlog/entry.ts";
import { FLAG_GROUPED, GROUP_LINK_BYTES, type GroupLink, writeGroupLink } from "../../../node/binlog/group-link.ts";
import { entryOf } from "./log-entry.ts";
import { MemoryObjectStore } from "./memory-object-store.ts";

export const START_MS = Date.UTC(2026, 0, 1);
export const HOUR_MS = 3_600_000;
const ORIGIN: LogPosition = { term: 0, index: 0, crc: 0 };

interface Entry {
  readonly position: LogPosition;
  readonly nowMs: number;
  readonly bytes: Buffer;
}

interface Slot {
  term: number;
  entries: Entry[];
  /** The logs of the slot's earlier leaders, each with the time of the failover that replaced it. */
  readonly former: { readonly entries: readonly Entry[]; readonly untilMs: number }[];
}

interface Copy {
  readonly slot: number;
  readonly timeMs: number;
  readonly logAfterMs: number;
  readonly entries: readonly Entry[];
}

interface Archiver {
  readonly run: string;
  readonly log: TableLog;
  readonly copies: Copy[];
  stored?: SealedLog & { readonly key: string };
}

export class ModelArchive {
  readonly store: MemoryObjectStore;
  readonly table: ArchivedTable;
  readonly folder: string;
  readonly archivers: Archiver[] = [];
  nowMs = START_MS;
  readonly #slots: Slot[];
  #runCount = 0;

  constructor(table: Record<string, unknown> = {}, store = new MemoryObjectStore()) {
    const shape = { slots: 2, hashSeed: "0".repeat(16), replicas: 1, consistency: "Asynchronous", leaders: "Together" };
    this.table = archivedTableSchema.parse({ clusterId: "c".repeat(32), id: 1, name: "orders", ...shape, ...table });
    this.store = store;
    this.folder = names.tableFolder(this.table.clusterId, this.table);
    this.#slots = Array.from({ length: this.table.slots }, () => ({ term: 1, entries: [], former: [] }));
    store.objects.set(names.tableKey(this.folder), packDocument(this.table));
    this.archivers.push(this.#newArchiver());
  }

  get first(): Archiver {
    return this.archivers[0] as Archiver;
  }

  /** Appends one entry with these commands to the slot's log. Without commands, the entry is a no-op. */
  write(slot: number, ...lines: readonly string[]): void {
    this.nowMs++;
    this.#append(slot, entryOf(...lines));
  }

  /** Writes one multi-slot transaction, as a group of linked entries with one entry in each of `slots`. */
  writeGroup(slots: readonly number[], line: string): void {
    this.nowMs++;
    const links = slots.map((slot) => {
      const { term, entries } = this.#slots[slot] as Slot;
      return { slot, term, index: entries.length + 1 };
    });
    for (const [at, slot] of slots.entries()) {
      const bytes = Buffer.concat([entryOf(line), Buffer.alloc(GROUP_LINK_BYTES)]);
      writeGroupLink(bytes, bytes.length - GROUP_LINK_BYTES, links[(at + 1) % links.length] as GroupLink);
      this.#append(slot, bytes, FLAG_GROUPED);
    }
  }

  /** Returns the positions of all entries in the log of the slot's current leader. */
  positionsOf(slot: number): LogPosition[] {
    return (this.#slots[slot] as Slot).entries.map(({ position }) => position);
  }

  #append(slot: number, bytes: Buffer, flags = 0): void {
    const { term, entries } = this.#slots[slot] as Slot;
    const [index, nowMs, previousCrc] = [entries.length + 1, this.nowMs, entries.at(-1)?.position.crc ?? 0];
    const header = new EntryHeader();
    readHeader(viewOf(bytes), 0, header);
    writeHeader(
      viewOf(bytes),
      0,
      Object.assign(header, { slot, table: this.table.id, term, index, nowMs, previousCrc }),
    );
    bytes[1] = flags;
    entries.push({ position: { term, index, crc: crc32(bytes) }, nowMs, bytes });
  }

  failOver(slot: number, lostCount: number): void {
    const state = this.#slots[slot] as Slot;
    state.former.push({ entries: state.entries, untilMs: ++this.nowMs });
    state.entries = state.entries.slice(0, Math.max(0, state.entries.length - lostCount));
    state.term++;
  }

  /** Fails the slot over to its previous leader, which still has its old log, including the entries lost in the last failover. */
  failBack(slot: number): void {
    const { entries } = (this.#slots[slot] as Slot).former.at(-1) ?? (this.#slots[slot] as Slot);
    this.failOver(slot, 0);
    (this.#slots[slot] as Slot).entries = [...entries];
  }

  /** Starts a new archiver that resumes from the stored archive, and puts it at index `at` of `archivers`. */
  async startArchiver(at: number): Promise<void> {
    const archiver = this.#newArchiver();
    const keys = await newestLogKeys(this.store, this.folder, { count: 4 });
    const headers = await Promise.all(keys.map((key) => readLogHeader(this.store, key)));
    archiver.log.resume(headers as LogHeader[], names.parseStamp(keys[0] ?? "")?.timeMs ?? 0);
    this.archivers[at] = archiver;
  }

  /**
   * Simulates a leader that has discarded entries which the archiver still needs.
   * The archiver skips to the end of the slot's log.
   */
  loseLog({ log }: Archiver, slot: number): void {
    log.restart(slot, this.#slots[slot]?.entries.at(-1)?.position ?? ORIGIN);
  }

  fetch(archiver: Archiver, slot: number, maxCount = Number.POSITIVE_INFINITY): void {
    const { entries } = this.#slots[slot] as Slot;
    const from = archiver.log.chains[slot]?.known.find(
      ({ index, crc }) => (entries[index - 1]?.position ?? ORIGIN).crc === crc,
    );
    if (from === undefined) return void this.loseLog(archiver, slot);
    const sent = entries.slice(from.index, from.index + maxCount).map(({ bytes }) => bytes);
    const state = from.index + sent.length === entries.length ? "all" : "more";
    archiver.log.append(slot, { state, from, nowMs: ++this.nowMs, entries: sent });
  }

  beginCopy(archiver: Archiver, slot: number): void {
    this.fetch(archiver, slot, 0);
    const entries = [...(this.#slots[slot] as Slot).entries];
    archiver.copies.push({ slot, timeMs: ++this.nowMs, logAfterMs: archiver.log.sealedMs, entries });
  }

  /** Stores the base copies that `beginCopy` started, even those whose last entries a failover has since discarded. */
  async finishCopies(archiver: Archiver): Promise<void> {
    for (const { slot, timeMs, logAfterMs, entries } of archiver.copies.splice(0)) {
      const folder = names.baseFolder(this.folder, slot, { timeMs, run: archiver.run });
      const body = new ByteWriter();
      for (const { bytes } of entries)
        for (const field of [bytes.subarray(16, 24), bytes]) body.bytes(field, 0, field.length);
      const part = await packPart({ slot, timeMs, part: 0, entryCount: entries.length }, body.written());
      const position = entries.at(-1)?.position ?? ORIGIN;
      const sizes = { sizeBytes: body.length, storedBytes: part.length };
      const counts = { partCount: 1, entryCount: entries.length, keyCount: 0, expiringCount: 0 };
      await this.store.put(names.basePartKey(folder, 0), part);
      const copy = { slot, timeMs, logAfterMs, position, nowMs: timeMs, ...sizes, ...counts };
      await this.store.put(names.baseDoneKey(folder), packDocument(copy));
      this.fetch(archiver, slot);
      const chain = archiver.log.chains[slot];
      if (chain?.contains(position)) chain.addBase(position, { timeMs, ...sizes });
    }
  }

  /** Stores the entries that the archiver has fetched as a new log object, and returns that object's key. */
  async seal(archiver: Archiver): Promise<string> {
    const sealed = archiver.log.seal();
    const key = names.logKey(this.folder, { timeMs: sealed.timeMs, run: archiver.run });
    await this.store.put(key, await packLog(sealed.header, Buffer.concat(sealed.body)));
    archiver.stored = { ...sealed, key };
    return key;
  }

  /**
   * Brings the archive up to date: fetches all entries, stores base copies where needed, and stores a log object.
   * With `copiesAll`, every slot gets a new base copy. Returns the log object's key.
   */
  async catchUp(archiver: Archiver, copiesAll = false): Promise<string> {
    for (const slot of this.#slots.keys()) {
      this.fetch(archiver, slot);
      if (copiesAll || archiver.log.chains[slot]?.sinceMs === 0) this.beginCopy(archiver, slot);
    }
    await this.finishCopies(archiver);
    this.nowMs++;
    for (const slot of this.#slots.keys()) this.fetch(archiver, slot);
    return this.seal(archiver);
  }

  /**
   * Advances time by an hour, writes one entry to each slot, and has the first archiver store them.
   * Returns the new log object's key, and the latest time that can be restored.
   */
  async passHour({ copies = false } = {}): Promise<{ readonly key: string; readonly timeMs: number }> {
    this.nowMs += HOUR_MS;
    for (const slot of this.#slots.keys()) this.write(slot);
    const key = await this.catchUp(this.first, copies);
    return { key, timeMs: this.first.stored?.window?.untilMs ?? 0 };
  }

  /** Creates a named backup at the latest time that the first archiver has stored. Returns false if there is no such time. */
  async nameBackup(name: string): Promise<boolean> {
    const { stored } = this.first;
    if (stored?.window === undefined) return false;
    const tables = [{ name: this.table.name, folder: this.folder, log: stored.key }];
    const backup = { id: "0", name, timeMs: stored.window.untilMs, sizeBytes: 1000, tables };
    await this.store.put(names.namedBackupKey(this.table.clusterId, name), packDocument(backup));
    return true;
  }

  /** Has every archiver store a log object whose restorable windows exclude the time before `horizonMs`, as retention does. */
  async clip(horizonMs: number): Promise<void> {
    for (const archiver of this.archivers) {
      archiver.log.horizonMs = horizonMs;
      await this.catchUp(archiver);
    }
  }

  /**
   * Performs one random action, such as a write, a fetch or a failover. @param write makes a write. The default writes a no-op.
   */
  async takeRandomStep(random: Prng, write = (slot: number) => this.write(slot)): Promise<void> {
    const slot = random.nextBelow(this.table.slots);
    const archiver = this.archivers[random.nextBelow(this.archivers.length)] as Archiver;
    const draw = random.nextBelow(100);
    if (draw < 35) for (let count = random.nextBelow(4); count >= 0; count--) write(slot);
    else if (draw < 57) this.fetch(archiver, slot, 1 + random.nextBelow(6));
    else if (draw < 65) await this.seal(archiver);
    else if (draw < 73) await this.catchUp(archiver);
    else if (draw < 81) this.failOver(slot, random.nextBelow(5));
    else if (draw < 87) this.beginCopy(archiver, slot);
    else if (draw < 92) await this.finishCopies(archiver);
    else if (draw < 93) this.loseLog(archiver, slot);
    else if (draw < 96) await this.startArchiver(random.nextBelow(2));
    else {
      for (const one of this.archivers) await this.catchUp(one);
      this.nowMs += HOUR_MS;
    }
  }

  /** Returns the timestamps of all entries in the log of the slot's current leader. */
  timesOf(slot: number): number[] {
    return (this.#slots[slot] as Slot).entries.map(({ nowMs }) => nowMs);
  }

  /** Returns the times that are worth restoring to: both ends of each span, and the time of every entry within it. */
  momentsIn(spans: LogHeader["windows"]): number[] {
    const entries = this.#slots.flatMap((slot) => [slot, ...slot.former].flatMap((log) => log.entries));
    const times = [...new Set(entries.map(({ nowMs }) => nowMs))];
    return spans.flatMap(({ fromMs, untilMs }) => [
      fromMs,
      untilMs,
      ...times.filter((ms) => fromMs < ms && ms < untilMs),
    ]);
  }

  /**
   * Restores the moment that `query` selects, and asserts that each slot has the log that one of its leaders had at that time.
   * Throws the same errors as a real restore.
   */
  async expectRestore(query: Partial<MomentQuery>, store: ObjectStore = this.store): Promise<void> {
    const moment = await findMoment(store, { table: this.table.name, ...query });
    const { bases, logs, ends } = await walkChains(store, moment);
    const restored = await Array.fromAsync(bases, async ({ folder, copy }) => {
      expect(copy.timeMs).toBeLessThanOrEqual(moment.timeMs);
      const { entries } = await unpackPart(await readObject(store, names.basePartKey(folder, 0)));
      return [...entries].map(({ value }) => value as Buffer);
    });
    for (const log of logs) {
      const { header, runs } = await unpackLog(await readObject(store, log.key));
      for (const { run, slot, firstIndex, lastIndex } of countedRuns(log, header)) {
        const previous = header.runs[run]?.previous.index ?? 0;
        const entries = [...entriesOfRun({ key: log.key, bytes: runs[run] as Buffer })];
        restored[slot]?.push(...entries.slice(firstIndex - 1 - previous, lastIndex - previous));
      }
    }
    for (const [slot, { entries, former }] of this.#slots.entries()) {
      const own = restored[slot] ?? [];
      expect(own).toHaveLength(ends[slot]?.index ?? -1);
      const cut = (all: readonly Buffer[]) =>
        all
          .filter((bytes) => bytes.readBigUInt64BE(24) <= moment.timeMs)
          .map((bytes) => crc32(bytes))
          .join();
      const histories = [entries, ...former.filter(({ untilMs }) => untilMs > moment.timeMs).map((log) => log.entries)];
      expect(histories.map((log) => cut(log.map(({ bytes }) => bytes)))).toContain(cut(own));
    }
  }

  /** Flips one bit of an object, in the byte at `offset`. A negative offset counts from the object's end. */
  damage(key: string, offset: number): void {
    const bytes = Buffer.from(this.store.objects.get(key) as Buffer);
    const at = (offset + bytes.length) % bytes.length;
    bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at);
    this.store.objects.set(key, bytes);
  }

  keys(pattern: RegExp): string[] {
    return [...this.store.objects.keys()].filter((key) => key.startsWith(this.folder) && pattern.test(key)).sort();
  }

  #newArchiver(): Archiver {
    return { run: String(this.#runCount++).padStart(16, "0"), log: new TableLog(this.table.slots), copies: [] };
  }
}

/** Returns up to `count` random items, drawn without replacement. */
export function drawSome<T>(random: Prng, items: readonly T[], count: number): T[] {
  const left = [...items];
  return Array.from(
    { length: Math.min(count, left.length) },
    () => left.splice(random.nextBelow(left.length), 1)[0] as T,
  );
}
