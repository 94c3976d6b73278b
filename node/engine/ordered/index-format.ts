/**
 * Encodes and decodes the stored state of an ordered index (docs/formats/keys.md, "Ordered index"). It depends on the phase:
 *
 *   removing  phase u8
 *   complete  phase u8, applied index u64, key count u64, next run id u64, run count u32, (id u64, entry count u64) per run
 *   building  the same fields as for `complete`, and then the position at which the build continues
 */

import { assert } from "../../base/assert.ts";
import { readU32, readU64, writeU32, writeU64 } from "../../base/bytes/bytes.ts";
import type { SlotRecord } from "../format/slot-record.ts";

/** The type in the index entry of a deleted key. */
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
  /** The runs, oldest first. A newer run overrides an older run. */
  readonly list: readonly Run[];
  readonly nextId: number;
}

export interface IndexState {
  /** Whether flushes keep the index up to date. If false, the index is being removed. */
  readonly isMaintained: boolean;
  /** The database key, without its generation, at which the build continues. Undefined unless the index is being built. */
  readonly buildFrom: Buffer | undefined;
  readonly runs: StoredRuns;
}

const NO_RUNS: StoredRuns = { list: [], nextId: 1 };
/** The index of an empty slot. */
export const EMPTY: IndexState = { isMaintained: true, buildFrom: undefined, runs: NO_RUNS };
export const REMOVING: IndexState = { isMaintained: false, buildFrom: undefined, runs: NO_RUNS };

/** Encodes the index's state. `record` is the slot record that is stored together with it. */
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

/**
 * Decodes the stored state of an index. Returns REMOVING if the state is malformed or does not match `record`.
 * A mismatch means that the slot was flushed without updating the index.
 */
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
