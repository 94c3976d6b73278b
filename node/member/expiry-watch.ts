/**
 * Finds the tables whose expiry is behind on this node, for the heartbeat. Leaders and followers count alike.
 *
 * Invariants
 * 1. A usual lag is never reported. For an approximate table, that includes the time which the node's sweeps take.
 * 2. A lag is reported only after it has lasted, because much can be due at once after a restart, a copy or a replay.
 */

import { estimateSweepMs } from "../engine/cleanup/sweep-budget.ts";
import type { Engine } from "../engine/engine.ts";
import type { TableId } from "../meta/ids.ts";
import type { LateExpiry } from "../meta/reports/late-expiry.ts";
import type { SlotReplica } from "../shard/replica/slot-replica.ts";

/** An exact table whose sweeps keep up with a heavy load has a lag of up to 40 s. */
const USUAL_LAG_MS = 60_000;
/** A record that expires just behind a sweep waits for the rest of that pass, and for the next one. */
const USUAL_PASSES = 2;
/** A report begins this far above the usual lag, and ends at the usual lag, so that it does not flap. */
const MARGIN_MS = 60_000;
const LASTING_MS = 180_000;

export interface WatchedPlane {
  readonly replicas: { all(): Iterable<SlotReplica> };
  readonly engine: Pick<Engine, "slot" | "sweeper" | "expirer">;
}

/** Returns how long the replica's oldest expired key or field has been waiting for its removal, or 0. */
export function measureExpiryLagMs(engine: WatchedPlane["engine"], { table, slot }: SlotReplica): number {
  const space = engine.slot(table, slot);
  return space === undefined ? 0 : Math.max(engine.sweeper.lagMsOf(space), engine.expirer.lag.measureMs(space));
}

export class ExpiryWatch {
  /** The tables whose lag is above the usual one. */
  #late = new Map<TableId, { readonly sinceMs: number; isReported: boolean }>();

  report(plane: WatchedPlane, nowMs: number, isApproximate: (table: TableId) => boolean): LateExpiry {
    const before = this.#late;
    this.#late = new Map();
    const report: LateExpiry = [];
    let passMs: number | undefined;
    for (const [table, lagMs] of findLongLags(plane)) {
      if (isApproximate(table)) passMs ??= estimatePassMs(plane, isApproximate);
      const usualMs = USUAL_LAG_MS + (isApproximate(table) ? USUAL_PASSES * (passMs ?? 0) : 0);
      if (lagMs <= usualMs) continue;
      const late = before.get(table) ?? { sinceMs: nowMs, isReported: false };
      this.#late.set(table, late);
      late.isReported ||= lagMs > usualMs + MARGIN_MS && nowMs - late.sinceMs >= LASTING_MS;
      if (late.isReported) report.push({ table, lagMs: Math.round(lagMs) });
    }
    return report;
  }
}

function findLongLags({ replicas, engine }: WatchedPlane): Map<TableId, number> {
  const lags = new Map<TableId, number>();
  for (const replica of replicas.all()) {
    const lagMs = measureExpiryLagMs(engine, replica);
    if (lagMs > USUAL_LAG_MS) lags.set(replica.table, Math.max(lagMs, lags.get(replica.table) ?? 0));
  }
  return lags;
}

/** Returns the time for one sweep of every approximate slot. They share the node's budget. */
function estimatePassMs({ replicas }: WatchedPlane, isApproximate: (table: TableId) => boolean): number {
  let passMs = 0;
  for (const { table, shard } of replicas.all())
    if (isApproximate(table)) passMs += estimateSweepMs(shard.recordCount, shard.data.sizeBytes);
  return passMs;
}
