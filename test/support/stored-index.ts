/** What the database has of a slot's ordered index, checked against its records. It reads the bytes as docs/formats/keys.md gives them. */

import { expect } from "vitest";
import { recordKeyOffset, recordKeyspace, slotKey } from "../../node/engine/key-codec.ts";
import { recordEndMs, recordType } from "../../node/engine/record-format.ts";
import { decodeSlotRecord } from "../../node/engine/slot-record.ts";
import type { Store, StoreEntry } from "../../node/engine/store.ts";
import { INTERNAL_DATABASE } from "../../node/meta/databases.ts";

const PHASES = ["none", "building", "complete", "removing"] as const;
const EVERYTHING = { gte: Buffer.alloc(1), lt: Buffer.of(0xff) };

export interface StoredIndex {
  readonly phase: (typeof PHASES)[number];
  readonly entryCount: number;
}

/** Fails unless each entry has its record, and each record that the build has passed has its entry. */
export async function checkStoredIndex(
  store: Store,
  { table, slot }: { table: number; slot: number },
): Promise<StoredIndex> {
  const all = await store.iterate(EVERYTHING).next(Number.POSITIVE_INFINITY);
  const stored = all.find(({ key }) => key.equals(slotKey(table, slot)));
  if (stored === undefined) return { phase: "none", entryCount: 0 };
  const record = decodeSlotRecord(stored.value);
  const ofKinds = (...kinds: number[]) =>
    all.filter(({ key }) => Number(key.readBigUInt64BE(0)) === record.generation && kinds.includes(key[8] as number));
  const state = ofKinds(7)[0]?.value;
  const phase = PHASES[state?.[0] ?? 0] as StoredIndex["phase"];
  const entries = ofKinds(6).map(entryLine);
  if (phase === "none") expect(entries).toEqual([]);
  else if (state !== undefined && phase !== "removing") {
    expect([1, 9].map((at) => Number(state.readBigUInt64BE(at)))).toEqual([record.applied.index, record.keyCount]);
    const records = ofKinds(1, 5).filter(({ key }) => recordKeyspace(key) !== INTERNAL_DATABASE);
    const passed = records.filter(({ key }) => phase === "complete" || key.subarray(8).compare(state.subarray(17)) < 0);
    expect([...new Set(entries).difference(new Set(records.map(recordLine)))], "entries without a record").toEqual([]);
    expect([...new Set(passed.map(recordLine)).difference(new Set(entries))], "records without an entry").toEqual([]);
  }
  return { phase, entryCount: entries.length };
}

function entryLine({ key, value }: StoreEntry): string {
  return `${key.readUInt32BE(9)} ${key.toString("latin1", 13)} ${value[0]} ${value.length > 1 ? value.readBigUInt64BE(1) : 0}`;
}

function recordLine({ key, value }: StoreEntry): string {
  return `${recordKeyspace(key)} ${key.toString("latin1", recordKeyOffset(key))} ${recordType(value, 0)} ${recordEndMs(value, 0)}`;
}
