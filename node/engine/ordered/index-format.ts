/**
 * The stored state of an ordered index. Source: docs/formats/keys.md, "Ordered index".
 *
 *   phase u8; unless it is `removing`: applied index u64, key count u64, next run id u64, run count u32, then id u64 and
 *   entry count u64 of each run; if it is `building`: where the build goes on
 */

import { assert } from "../../base/assert.ts";
import { readU32, readU64, writeU32, writeU64 } from "../../base/bytes/bytes.ts";
import type { SlotRecord } from "../format/slot-record.ts";

/** In place of the type of a key that was deleted. */
export const NO_TYPE = 0;

const PHASE_BUILDING = 1;
const PHASE_COMPLETE = 2;
const PHASE_REMOVING = 3;
const HEAD_BYTES = 29;
const RUN_BYTES = 16;

/** A sorted sequence of entries (run-format.ts). */
export interface Run {
  readonly id: number;
  readonly entryCount: number;
}

export interface StoredRuns {
  /** The oldest first. A later run overrides an earlier one. */
  readonly list: readonly Run[];
  readonly nextId: number;
}

export interface IndexState {
  /** Whether flushes keep the entries right. If not, they are being removed. */
  readonly isMaintained: boolean;
  /** The first record that the build has not seen: its key without the generation. Undefined unless it is building. */
  readonly buildFrom: Buffer | undefined;
  readonly runs: StoredRuns;
}

const NO_RUNS: StoredRuns = { list: [], nextId: 1 };
/** The index of an empty slot. */
export const EMPTY: IndexState = { isMaintained: true, buildFrom: undefined, runs: NO_RUNS };
export const REMOVING: IndexState = { isMaintained: false, buildFrom: undefined, runs: NO_RUNS };

/** @param record the slot record that the database has together with this state. */
export function encodeIndexState({ isMaintained, buildFrom, runs }: IndexState, record: SlotRecord): Buffer {
  if (!isMaintained) return Buffer.of(PHASE_REMOVING);
  assert(areValid(runs), "each run has entries, and an id that no other run has or will get");
  const value = Buffer.allocUnsafe(HEAD_BYTES + RUN_BYTES * runs.list.length + (buildFrom?.length ?? 0));
  value[0] = buildFrom === undefined ? PHASE_COMPLETE : PHASE_BUILDING;
  let at = writeU64(value, writeU64(value, 1, record.applied.index), record.keyCount);
  at = writeU32(value, writeU64(value, at, runs.nextId), runs.list.length);
  for (const { id, entryCount } of runs.list) at = writeU64(value, writeU64(value, at, id), entryCount);
  buildFrom?.copy(value, at);
  return value;
}

/** A state that was not written with `record` is stale: something has flushed the slot without keeping the index. */
export function decodeIndexState(value: Buffer, record: SlotRecord): IndexState {
  if (value.length < HEAD_BYTES || (value[0] !== PHASE_COMPLETE && value[0] !== PHASE_BUILDING)) return REMOVING;
  const length = readU32(value, HEAD_BYTES - 4);
  const end = HEAD_BYTES + RUN_BYTES * length;
  const isCurrent = readU64(value, 1) === record.applied.index && readU64(value, 9) === record.keyCount;
  if (!isCurrent || end > value.length) return REMOVING;
  const list = Array.from({ length }, (_, i) => ({
    id: readU64(value, HEAD_BYTES + RUN_BYTES * i),
    entryCount: readU64(value, HEAD_BYTES + RUN_BYTES * i + 8),
  }));
  const buildFrom = value[0] === PHASE_BUILDING ? Buffer.from(value.subarray(end)) : undefined;
  const runs = { list, nextId: readU64(value, 17) };
  return areValid(runs) ? { isMaintained: true, buildFrom, runs } : REMOVING;
}

function areValid({ list, nextId }: StoredRuns): boolean {
  const isEachValid = list.every(({ id, entryCount }) => id < nextId && entryCount > 0);
  return isEachValid && new Set(list.map(({ id }) => id)).size === list.length;
}
