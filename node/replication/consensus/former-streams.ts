/**
 * Remembers each follower's progress at the moment when its table began to become consistent. The follower has no leader until
 * the first election, which needs the former leader's vote. If the former leader fails first, the manager runs an asynchronous
 * failover, and judges the followers by this saved progress.
 */

import type { NodeId } from "../../meta/ids.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import type { FollowingStatus } from "../streams/follower.ts";

export class FormerStreams {
  readonly #statuses = new WeakMap<ReplicaLog, FollowingStatus>();

  find(log: ReplicaLog): FollowingStatus | undefined {
    return this.#statuses.get(log);
  }

  /** Saves the status of a replica that stops following its asynchronous leader. `nowMs` is monotonic. */
  add(log: ReplicaLog, status: FollowingStatus, nowMs: number): void {
    const wholeMs = status.isInSync ? nowMs : status.wholeMs;
    const state = status.state === "copying" ? "copying" : "disconnected";
    this.#statuses.set(log, { ...status, state, isInSync: false, keepsUp: false, wholeMs });
  }

  /** Records that `node` has asked for votes, which proves that it has stopped writing as an asynchronous leader. */
  noteCandidate(logs: readonly ReplicaLog[], node: NodeId, nowMs: number): void {
    for (const log of logs) {
      const status = this.#statuses.get(log);
      if (status?.leader === node) this.#statuses.set(log, { ...status, unledSinceMs: status.unledSinceMs ?? nowMs });
    }
  }

  delete(log: ReplicaLog): void {
    this.#statuses.delete(log);
  }
}
