/**
 * The values of the ordered index. Source: docs/formats/keys.md, "Ordered index".
 *
 *   entry   type u8, then the time from which the key counts as absent u64, only if there is one
 *   state   phase u8; unless it is `removing`: applied index u64, key count u64; if it is `building`: where the build goes on
 *
 * Example: a hash that expires at 1,700,000,000,000 → 03 00 00 01 8b cf e5 68 00.
 */

import { readU64, writeU64 } from "../../base/bytes.ts";
import { ScratchBuffer } from "../../base/scratch-buffer.ts";
import { INDEX_KEY_OFFSET, type KeyBytes, type RecordPlace, writeIndexKey } from "../key-codec.ts";
import type { SlotRecord } from "../slot-record.ts";
import type { StoreBatch } from "../store.ts";

/** In place of the type of a key that was deleted. */
export const NO_TYPE = 0;

const PHASE_BUILDING = 1;
const PHASE_COMPLETE = 2;
const PHASE_REMOVING = 3;
const STATE_BYTES = 17;
const TIMED_VALUE_BYTES = 9;
const USUAL_KEY_BYTES = 512;

export interface IndexEntry extends KeyBytes {
  /** A RecordType, or NO_TYPE. */
  readonly type: number;
  /** Milliseconds since 1970, or 0 for never. */
  readonly endMs: number;
}

export interface IndexState {
  /** Whether flushes keep the entries right. If not, they are being removed. */
  readonly isMaintained: boolean;
  /** The first record that the build has not seen: its key without the generation. Undefined unless it is building. */
  readonly buildFrom: Buffer | undefined;
}

export const COMPLETE: IndexState = { isMaintained: true, buildFrom: undefined };
export const REMOVING: IndexState = { isMaintained: false, buildFrom: undefined };

const keyScratch = new ScratchBuffer(USUAL_KEY_BYTES);
const valueScratch = new ScratchBuffer(TIMED_VALUE_BYTES);

/** Puts or deletes the entry. */
export function writeIndexEntry(batch: StoreBatch, place: RecordPlace, entry: IndexEntry): void {
  const key = writeIndexKey(keyScratch.first(INDEX_KEY_OFFSET + entry.end - entry.start), place, entry);
  if (entry.type === NO_TYPE) {
    batch.delete(key);
    return;
  }
  const value = valueScratch.first(entry.endMs === 0 ? 1 : TIMED_VALUE_BYTES);
  value[0] = entry.type;
  if (entry.endMs !== 0) writeU64(value, 1, entry.endMs);
  batch.put(key, value);
}

/** The time in the entry's value `buf[start, end)`. Its type is the first byte. */
export function indexValueEndMs(buf: Buffer, start: number, end: number): number {
  return end - start < TIMED_VALUE_BYTES ? 0 : readU64(buf, start + 1);
}

/** @param record the slot record that the database has together with this state. */
export function encodeIndexState({ isMaintained, buildFrom }: IndexState, record: SlotRecord): Buffer {
  if (!isMaintained) return Buffer.of(PHASE_REMOVING);
  const value = Buffer.allocUnsafe(STATE_BYTES + (buildFrom?.length ?? 0));
  value[0] = buildFrom === undefined ? PHASE_COMPLETE : PHASE_BUILDING;
  writeU64(value, 1, record.applied.index);
  writeU64(value, 9, record.keyCount);
  buildFrom?.copy(value, STATE_BYTES);
  return value;
}

/** A state that was not written with `record` is stale: something has flushed the slot without keeping the index. */
export function decodeIndexState(value: Buffer, record: SlotRecord): IndexState {
  const isCurrent =
    value.length >= STATE_BYTES && readU64(value, 1) === record.applied.index && readU64(value, 9) === record.keyCount;
  if (isCurrent && value[0] === PHASE_COMPLETE) return COMPLETE;
  if (!isCurrent || value[0] !== PHASE_BUILDING) return REMOVING;
  return { isMaintained: true, buildFrom: Buffer.from(value.subarray(STATE_BYTES)) };
}
