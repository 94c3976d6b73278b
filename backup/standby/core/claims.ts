/**
 * Decides which of several replicator processes may change a table.
 * A new process takes over at once, because it usually replaces a dead one.
 * If the old process is still alive, it takes the table back once the new one has neither reported to the manager nor changed a
 * slot for a while.
 * This wait doubles with each takeover,
 * so that two processes that cannot see each other's progress do not interrupt each other forever.
 */

import type { StandbySlotStatus } from "../../../node/meta/tables/standby.ts";

/** A claim's low byte comes from the process's random id, so that two processes that claim at once get different numbers. */
const TAG_COUNT = 256;
const PATIENCE_MS = 5000;
/**
 * How long a displaced replicator waits before taking the table back, if no manager answers.
 * The wait is long because only the manager can tell whether the other replicator is dead or just busy copying a slot.
 */
const UNINFORMED_PATIENCE_MS = 30_000;
const MAX_DOUBLINGS = 12;

export interface ClaimState {
  /** This process's claim, or 0 before its first claim. */
  readonly claim: number;
  readonly takeoverCount: number;
  /**
   * Present while another replicator has the higher claim. `progress` summarizes the slots' state.
   * `quietSinceMs` is the time of the rival's last sign of life.
   */
  readonly rival?: { readonly progress: string; readonly quietSinceMs: number } | undefined;
}

export interface ClaimObservation {
  /** The process's random id, in hex. */
  readonly run: string;
  readonly statuses: readonly StandbySlotStatus[];
  /** The highest claim of any replicator that has recently reported to the manager. Undefined if no manager provides it. */
  readonly activeClaim: number | undefined;
  readonly nowMs: number;
}

export const UNCLAIMED: ClaimState = { claim: 0, takeoverCount: 0 };

/**
 * Decides whether this replicator keeps the table, takes it over, or yields to another replicator.
 * If the result has no `rival`, the caller must store the result's `claim` in every slot that has a lower one.
 */
export function decideClaim(state: ClaimState, { run, statuses, activeClaim, nowMs }: ClaimObservation): ClaimState {
  const highest = statuses.reduce((most, { claim }) => Math.max(most, claim), 0);
  const next = (Math.floor(highest / TAG_COUNT) + 1) * TAG_COUNT + (Number.parseInt(run.slice(-4), 16) % TAG_COUNT);
  if (state.claim === 0) return { ...state, claim: next };
  if (highest <= state.claim) return { ...state, rival: undefined };

  const progress = summarizeProgress(statuses);
  if (state.rival?.progress !== progress || (activeClaim ?? 0) > state.claim)
    return { ...state, rival: { progress, quietSinceMs: nowMs } };
  const firstPatienceMs = activeClaim === undefined ? UNINFORMED_PATIENCE_MS : PATIENCE_MS;
  const patienceMs = firstPatienceMs * 2 ** Math.min(state.takeoverCount, MAX_DOUBLINGS);
  if (nowMs - state.rival.quietSinceMs < patienceMs) return state;
  return { claim: next, takeoverCount: state.takeoverCount + 1 };
}

function summarizeProgress(statuses: readonly StandbySlotStatus[]): string {
  let claims = 0;
  let cuts = 0;
  let parts = 0;
  for (const { claim, cut, staged } of statuses) {
    claims += claim;
    cuts += cut?.number ?? 0;
    parts += staged?.cut.number ?? 0;
  }
  return `${claims} ${cuts} ${parts}`;
}
