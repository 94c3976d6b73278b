/**
 * Epochs, table ids and replica ids above all that were given before, also by managers whose metadata were lost: where an
 * older copy of them is put back, its numbers would be given twice. Pure.
 * The time says how far others can have come: numbers are given one by one, more slowly than it passes, and between
 * two elections lie seconds. Where the clock was set back, what nodes know says it.
 */

import { addGap } from "../../../../node/meta/topology/gaps.ts";
import type { ClusterState } from "../../core/cluster-state.ts";

/** Numbers are counted from here: 2026-01-01, UTC. */
export const NUMBERS_BEGIN_MS = Date.UTC(2026, 0, 1);
/** 70 years: a clock that is wrong by more uses up no numbers; ids of tables fit 32 bits, those of replicas 48. */
const MAX_AGE_MS = 2 ** 41;
/** Placements of one millisecond: a table of 16,384 slots with three replicas takes less than a second's. */
const REPLICAS_A_MS = 64;

/** The highest numbers that somebody was seen to know. */
export interface KnownNumbers {
  readonly epoch: number;
  readonly table: number;
  readonly replica: number;
}

const NOTHING_KNOWN: KnownNumbers = { epoch: 0, table: 0, replica: 0 };

/** The state that the first change after an election starts from. */
export function beginNumbers(state: ClusterState, nowMs: number): ClusterState {
  return riseAbove(state, NOTHING_KNOWN, nowMs);
}

/** The same state where its next numbers are above the known ones. */
export function riseAboveKnown(state: ClusterState, known: KnownNumbers, nowMs: number): ClusterState {
  const { nextTableId, nextReplicaId } = state.counters;
  const isAbove = known.epoch <= state.epoch && known.table < nextTableId && known.replica < nextReplicaId;
  return isAbove ? state : riseAbove(state, known, nowMs);
}

/** The state whose next numbers were never given, with what was left out; the same one where nothing is. */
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
