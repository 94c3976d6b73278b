/**
 * Finds the slots that this node leads and whose time is ahead of its clock.
 * The cause is an earlier leader whose clock was ahead.
 */

import type { Clock } from "../../base/clock.ts";
import type { TableId } from "../../meta/ids.ts";
import { MAX_CLOCK_OFFSET_MS } from "../../meta/reports/clock-report.ts";
import type { SlotShard } from "../slot-shard.ts";
import type { NodeTime } from "./node-time.ts";

export interface SlotAhead {
  readonly table: TableId;
  readonly slot: number;
  readonly aheadMs: number;
}

export class SlotsAheadFinder {
  readonly #clock: Clock;
  readonly #time: NodeTime;
  #known = new Set<SlotShard>();

  constructor(clock: Clock, time: NodeTime) {
    this.#clock = clock;
    this.#time = time;
  }

  find(shards: Iterable<SlotShard>): SlotAhead[] {
    const [wallMs, monotonicMs] = [this.#clock.wallMs(), this.#clock.monotonicMs()];
    const clockMs = this.#time.correct(wallMs, monotonicMs);
    const limitMs = clockMs + MAX_CLOCK_OFFSET_MS;
    const nodeMs = this.#time.advance(wallMs, monotonicMs);
    const found = new Map<SlotShard, SlotAhead>();
    for (const shard of shards) {
      // A standby has the time of its source, which says nothing about the clocks of this cluster.
      if (shard.role !== "leader" || shard.standby !== undefined) continue;
      // A slot's time can be ahead only if its last entry is ahead, or if it was ahead at the previous check.
      // Call `shard.nowMs()` only for those slots, because it has the side effect of marking the slot as used.
      const slotMs = shard.state.nowMs > limitMs || this.#known.has(shard) ? shard.nowMs() : nodeMs;
      const { table, slot } = shard;
      if (slotMs > limitMs) found.set(shard, { table, slot, aheadMs: Math.round(slotMs - clockMs) });
    }
    this.#known = new Set(found.keys());
    return [...found.values()];
  }
}
