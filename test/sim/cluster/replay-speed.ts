/** Limits how fast a machine applies log entries. To the product, each entry looks like a cache miss that waits for the disk. */

import { type Clock, delay } from "../../../node/base/clock.ts";
import type { SlotHost } from "../../../node/shard/replica/slot-host.ts";
import type { SlotShard } from "../../../node/shard/slot-shard.ts";

export class ReplaySpeed {
  /** The limit for all replicas of the machine together. A story may change it at any time. */
  entriesPerSecond = Number.POSITIVE_INFINITY;

  /** Applies the limit to a process's replicas, including those that the process creates later. */
  watch(host: SlotHost, clock: Clock): void {
    const slowed = new WeakSet<SlotShard>();
    let busyUntilMs = 0;
    const reserveMs = () => {
      const nowMs = clock.monotonicMs();
      busyUntilMs = Math.max(busyUntilMs, nowMs) + 1000 / this.entriesPerSecond;
      return busyUntilMs - nowMs;
    };
    const watchAll = () => {
      for (const { shard } of host.all()) {
        if (!slowed.has(shard)) this.#slow(shard, clock, reserveMs);
        slowed.add(shard);
      }
    };
    const create = host.create.bind(host);
    host.create = (placements) => create(placements).then(watchAll);
    watchAll();
  }

  #slow(shard: SlotShard, clock: Clock, reserveMs: () => number): void {
    const replay = shard.replay.bind(shard);
    let paidIndex = 0;
    shard.replay = (entry, attempt) => {
      const mayMiss = attempt.loads?.mayMiss ?? true;
      const isFree = this.entriesPerSecond === Number.POSITIVE_INFINITY || !mayMiss || entry.index === paidIndex;
      const waitMs = isFree ? 0 : reserveMs();
      paidIndex = entry.index;
      // A timer takes at least 1 ms, so shorter waits are accumulated until they reach that.
      return waitMs < 1 ? replay(entry, attempt) : delay(clock, waitMs);
    };
  }
}
