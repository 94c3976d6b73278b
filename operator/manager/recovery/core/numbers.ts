/**
 * Keeps epochs, table ids and replica ids unique, even if the metadata was lost or restored with old counters. Pure.
 * A newly elected manager raises the counters to values derived from the clock.
 * These values grow faster than a manager uses up numbers, and elections are seconds apart, so no earlier manager has used them.
 * In case the clock was set back, the counters are also raised above the highest numbers that nodes report.
 */

import { addGap } from "../../../../node/meta/topology/gaps.ts";
import type { ClusterState } from "../../core/cluster-state.ts";

/** A new leading manager derives the next epoch and ids from the time that has passed since this date, 2026-01-01 UTC. */
export const NUMBERS_BEGIN_MS = Date.UTC(2026, 0, 1);
/**
 * Caps the time since NUMBERS_BEGIN_MS at 70 years, so that a wrong clock cannot exhaust the ids.
 * Table ids must fit in 32 bits, and replica ids in 48.
 */
const MAX_AGE_MS = 2 ** 41;
/**
 * A new leading manager sets the replica id counter to this many ids for each millisecond since NUMBERS_BEGIN_MS.
 * That outpaces the use of ids: one second's worth is enough for a table of 16,384 slots with three replicas.
 */
const REPLICAS_A_MS = 64;

/** The highest epoch, table id and replica id that a node has reported. */
export interface KnownNumbers {
  readonly epoch: number;
  readonly table: number;
  readonly replica: number;
}

const NOTHING_KNOWN: KnownNumbers = { epoch: 0, table: 0, replica: 0 };

/**
 * Raises the epoch and the id counters to values derived from the clock, so that no number is reused even if the metadata was
 * lost or restored. A newly elected manager commits the result before its first change.
 */
export function beginNumbers(state: ClusterState, nowMs: number): ClusterState {
  return riseAbove(state, NOTHING_KNOWN, nowMs);
}

/** Raises the epoch and the id counters above `known`. Returns the same state if they are already high enough. */
export function riseAboveKnown(state: ClusterState, known: KnownNumbers, nowMs: number): ClusterState {
  const { nextTableId, nextReplicaId } = state.counters;
  const isAbove = known.epoch <= state.epoch && known.table < nextTableId && known.replica < nextReplicaId;
  return isAbove ? state : riseAbove(state, known, nowMs);
}

/**
 * Raises the epoch and the id counters to values that were never used, and records the skipped numbers as gaps.
 * Returns the same state if nothing is skipped.
 */
function riseAbove(state: ClusterState, known: KnownNumbers, nowMs: number): ClusterState {
  const { counters, gaps } = state;
  const ageMs = Math.min(Math.max(0, Math.floor(nowMs - NUMBERS_BEGIN_MS)), MAX_AGE_MS);
  const epoch = Math.max(state.epoch + 1, ageMs, known.epoch + 1);
  const nextTableId = Math.max(counters.nextTableId, Math.floor(ageMs / 1000), known.table + 1);
  const nextReplicaId = Math.max(counters.nextReplicaId, ageMs * REPLICAS_A_MS, known.replica + 1);
  const isSame = nextTableId === counters.nextTableId && nextReplicaId === counters.nextReplicaId;
  if (isSame && epoch === state.epoch + 1) return state;
  return {
    ...state,
    epoch,
    counters: isSame ? counters : { nextTableId, nextReplicaId },
    gaps: {
      epochs: addGap(gaps.epochs, state.epoch + 1, epoch - 1),
      tables: addGap(gaps.tables, counters.nextTableId, nextTableId - 1),
    },
  };
}
