/**
 * How far each follower had come when its table began to become consistent. It follows nobody until the first election, which
 * needs the former leader. If that one fails, the manager replaces it as in an asynchronous table, and judges the followers by this.
 */

import type { NodeId } from "../../meta/ids.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import type { FollowingStatus } from "../streams/follower.ts";

export class FormerStreams {
  readonly #statuses = new WeakMap<ReplicaLog, FollowingStatus>();

  find(log: ReplicaLog): FollowingStatus | undefined {
    return this.#statuses.get(log);
  }

  /** The replica stops following its asynchronous leader. @param nowMs monotonic. */
  add(log: ReplicaLog, status: FollowingStatus, nowMs: number): void {
    const wholeMs = status.isInSync ? nowMs : status.wholeMs;
    const state = status.state === "copying" ? "copying" : "away";
    this.#statuses.set(log, { ...status, state, isInSync: false, keepsUp: false, wholeMs });
  }

  /** The node asks for votes, so it has stopped writing as an asynchronous leader. */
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
