/** Checks a slot's stored ordered index against the slot's records. The index is decoded as docs/formats/keys.md specifies. */

import { expect } from "vitest";
import { recordKeyOffset, recordKeyspace, slotKey } from "../../../node/engine/format/key-codec.ts";
import { recordEndMs, recordType } from "../../../node/engine/format/record-format.ts";
import { decodeSlotRecord } from "../../../node/engine/format/slot-record.ts";
import type { Store, StoreEntry } from "../../../node/engine/store/store.ts";
import { INTERNAL_DATABASE } from "../../../node/meta/tables/databases.ts";

const PHASES = ["none", "building", "complete", "removing"] as const;
const EVERYTHING = { gte: Buffer.alloc(1), lt: Buffer.of(0xff) };

export interface StoredIndex {
  readonly phase: (typeof PHASES)[number];
  readonly entryCount: number;
}

/**
 * Checks that each index entry has a record, and that each record has an index entry.
 * While the index is being built, only the records before the build's position need an entry.
 */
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
  if (phase === "none") expect(ofKinds(6)).toEqual([]);
  if (state === undefined || phase === "removing") return { phase, entryCount: 0 };
  const runCount = state.readUInt32BE(25);
  const entries = mergeRuns(ofKinds(6), state.subarray(29, 29 + 16 * runCount));
  expect([1, 9].map((at) => Number(state.readBigUInt64BE(at)))).toEqual([record.applied.index, record.keyCount]);
  const records = ofKinds(1, 5).filter(({ key }) => recordKeyspace(key) !== INTERNAL_DATABASE);
  const passed = records.filter(
    ({ key }) => phase === "complete" || key.subarray(8).compare(state.subarray(29 + 16 * runCount)) < 0,
  );
  expect([...new Set(entries).difference(new Set(records.map(recordLine)))], "entries without a record").toEqual([]);
  expect([...new Set(passed.map(recordLine)).difference(new Set(entries))], "records without an entry").toEqual([]);
  return { phase, entryCount: entries.length };
}

/**
 * Merges the sorted runs of the index, and returns a line for each key that exists.
 * Fails unless every block belongs to a listed run, and every run is sorted and has its recorded number of entries.
 */
function mergeRuns(blocks: readonly StoreEntry[], runs: Buffer): string[] {
  const lines = new Map<string, string | undefined>();
  let listedCount = 0;
  for (let at = 0; at < runs.length; at += 16) {
    const own = blocks.filter(({ key }) => key.subarray(9, 17).equals(runs.subarray(at, at + 8)));
    const entries = own.flatMap(entriesOf);
    const names = entries.map(({ name }) => name);
    expect([names, names.length]).toEqual([[...new Set(names)].sort(), Number(runs.readBigUInt64BE(at + 8))]);
    for (const { name, line } of entries) lines.set(name, line);
    listedCount += own.length;
  }
  expect(listedCount, "blocks of listed runs").toBe(blocks.length);
  return [...lines.values()].filter((line) => line !== undefined);
}

function entriesOf({ key, value }: StoreEntry): { name: string; line: string | undefined }[] {
  const entries = [];
  let name = "";
  let at = 0;
  const varint = (): number => {
    const byte = value[at++] as number;
    return byte < 0x80 ? byte : byte - 0x80 + 0x80 * varint();
  };
  while (at < value.length) {
    const head = value[at++] as number;
    const endMs = head & 0x80 ? value.readBigUInt64BE(at) : 0;
    if (head & 0x80) at += 8;
    const [shared, rest] = [varint(), varint()];
    name = name.slice(0, shared) + value.toString("latin1", at, at + rest);
    at += rest;
    const keyspace = Buffer.from(name, "latin1").readUInt32BE(0);
    entries.push({ name, line: head === 0 ? undefined : `${keyspace} ${name.slice(4)} ${head & 0x7f} ${endMs}` });
  }
  expect(key.toString("latin1", 17), "the key of a block").toBe(name);
  return entries;
}

function recordLine({ key, value }: StoreEntry): string {
  return `${recordKeyspace(key)} ${key.toString("latin1", recordKeyOffset(key))} ${recordType(value, 0)} ${recordEndMs(value, 0)}`;
}
