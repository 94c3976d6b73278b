/** The sizes and command rates of the slots that a node leads, by which the manager plans moves. */

import type { HeartbeatRequest } from "../meta/api/manager-api.ts";
import type { ReplicaId } from "../meta/ids.ts";
import type { SlotReplica } from "../shard/replica/slot-replica.ts";

const PERIOD_MS = 5000;

export class SlotLoads {
  /** Each replica's commands per second in the last complete period of PERIOD_MS. */
  readonly #rates = new Map<ReplicaId, number>();
  #measuredMs = Number.NEGATIVE_INFINITY;
  #reported: readonly ReplicaId[] = [];

  /**
   * Returns the slot loads for a heartbeat, or undefined if no report is due.
   * A change in the set of led slots is reported at once. Otherwise the manager would treat a new leader's slot as empty.
   */
  report(replicas: readonly SlotReplica[], nowMs: number, isFull: boolean): HeartbeatRequest["slotLoads"] {
    const led = replicas.filter(({ role }) => role === "leader");
    const isSame = led.length === this.#reported.length && led.every(({ replica }, i) => replica === this.#reported[i]);
    if (nowMs - this.#measuredMs >= PERIOD_MS) this.#measure(replicas, nowMs);
    else if (isSame && !isFull) return undefined;
    this.#reported = led.map(({ replica }) => replica);
    return led
      .map((one): [ReplicaId, number, number] => [one.replica, plannedBytesOf(one), this.rateOf(one.replica)])
      .filter(([, sizeBytes, rate]) => sizeBytes > 0 || rate > 0);
  }

  rateOf(replica: ReplicaId): number {
    return this.#rates.get(replica) ?? 0;
  }

  #measure(replicas: readonly SlotReplica[], nowMs: number): void {
    const seconds = (nowMs - this.#measuredMs) / 1000;
    this.#measuredMs = nowMs;
    this.#rates.clear();
    for (const { replica, shard } of replicas) {
      if (shard.commandCount > 0) this.#rates.set(replica, Math.round(shard.commandCount / seconds));
      shard.commandCount = 0;
    }
  }
}

/** Overwrites inflate an approximate slot's size between two sweeps. The manager would otherwise move slots back and forth. */
function plannedBytesOf({ sizeBytes, shard }: SlotReplica): number {
  return Math.max(0, sizeBytes - shard.data.doubtfulBytes);
}
