/**
 * Tracks whether the replicas that a node held at startup have recovered.
 * A leader has recovered when it serves, and a follower when it is in sync. The node is not ready before that.
 * Learners are ignored, and so are replicas that were added or dropped after startup.
 */

import { type Clock, delay } from "../base/clock.ts";
import { countOf } from "../base/text/count-of.ts";
import type { ReplicaId } from "../meta/ids.ts";
import type { SlotHost } from "../shard/replica/slot-host.ts";
import type { SlotReplica } from "../shard/replica/slot-replica.ts";
import type { Peering } from "./peering.ts";

const POLL_EVERY_MS = 100;

export interface HeldReplicasDeps {
  readonly clock: Clock;
  readonly host: Pick<SlotHost, "all">;
  readonly peering: Pick<Peering, "peers" | "following">;
}

export class HeldReplicas {
  readonly #deps: HeldReplicasDeps;
  #missing: ReadonlySet<ReplicaId>;

  /** Construct this after the data has been recovered, and before any replica is added or dropped. */
  constructor(deps: HeldReplicasDeps) {
    this.#deps = deps;
    this.#missing = new Set([...deps.host.all()].map(({ replica }) => replica));
  }

  /** Returns a description of the peer links or replicas that the node still waits for, or undefined if there are none. */
  missing(): string | undefined {
    const { host, peering } = this.#deps;
    const undialled = peering.peers().filter(({ wasTried }) => !wasTried);
    if (undialled.length > 0) return `the links to ${undialled.map(({ name }) => name).join(", ")}`;
    const inSync = new Set<ReplicaId>();
    for (const { replica, isInSync, isLearner } of peering.following()) if (isInSync || isLearner) inSync.add(replica);
    const isMissing = (one: SlotReplica) => this.#missing.has(one.replica) && !isBack(one, inSync);
    const recovering = [...host.all()].filter(isMissing);
    this.#missing = new Set(recovering.map(({ replica }) => replica));
    const [first] = recovering;
    if (first === undefined) return undefined;
    const lacks = { follower: "is not in sync", leader: "is replaying its log", recovering: "has no role" }[first.role];
    const { slot, table } = first;
    return `${countOf(recovering.length, "replica")} to recover: the replica of slot ${slot}, table ${table}, ${lacks}`;
  }

  /** Waits until the peer links and replicas have recovered, for at most `limitMs`. Rejects with the signal's reason on an abort. */
  async back(limitMs: number, signal: AbortSignal | undefined): Promise<void> {
    const { clock } = this.#deps;
    const deadlineMs = clock.monotonicMs() + limitMs;
    while (this.missing() !== undefined && clock.monotonicMs() < deadlineMs) await delay(clock, POLL_EVERY_MS, signal);
  }
}

/**
 * Whether a replica has recovered. After the first true result it is not checked again,
 * because later failures do not concern startup.
 */
function isBack(replica: SlotReplica, inSync: ReadonlySet<ReplicaId>): boolean {
  return replica.role === "leader" ? replica.shard.isServing : inSync.has(replica.replica);
}
