/**
 * Decides whether a follower is recent enough to answer reads. Its stream must be running, and its leader's node must be
 * answering heartbeats. It must also have executed every entry that the leader had reported `FRESH_MS` ago.
 */

import type { Clock } from "../../base/clock.ts";
import type { NodeId, TableId } from "../../meta/ids.ts";
import type { ReplicationFollower } from "./follower.ts";

/** The limit both for the leader's silence and for the age of a known entry that is not executed yet. */
export const FRESH_MS = 500;

interface Progress {
  /** The follower has executed every entry that the leader had reported by this monotonic time. */
  wholeMs: number;
  /**
   * The next index that the follower must apply to advance `wholeMs`.
   * It was the leader's last reported index at the time `seenMs`.
   */
  goal: { readonly index: number; readonly seenMs: number } | undefined;
}

export interface FreshnessDeps {
  readonly clock: Clock;
  readonly follower: Pick<ReplicationFollower, "streamOf" | "leaderOf">;
  /** When the node last answered a heartbeat, monotonic ms. */
  readonly heardMs: (node: NodeId) => number | undefined;
}

export class Freshness {
  readonly #deps: FreshnessDeps;
  /** The progress of each stream. Only reads update it, so it adds no cost to replication. */
  readonly #progress = new WeakMap<object, Progress>();

  constructor(deps: FreshnessDeps) {
    this.#deps = deps;
  }

  /** Whether the slot's follower has executed every entry that its leader has reported. */
  hasExecutedAll(table: TableId, slot: number): boolean {
    return this.#deps.follower.streamOf(table, slot)?.lagEntries === 0;
  }

  isFresh(table: TableId, slot: number): boolean {
    const { clock, follower, heardMs } = this.#deps;
    const stream = follower.streamOf(table, slot);
    const leader = follower.leaderOf(table, slot);
    if (stream?.state !== "streaming" || stream.isFetch || leader === undefined) return false;
    const nowMs = clock.monotonicMs();
    if (nowMs - (heardMs(leader) ?? Number.NEGATIVE_INFINITY) > FRESH_MS) return false;
    let progress = this.#progress.get(stream);
    if (progress === undefined) {
      progress = { wholeMs: Number.NEGATIVE_INFINITY, goal: undefined };
      this.#progress.set(stream, progress);
    }
    const { index } = stream.log.applied;
    if (index >= stream.leaderLastIndex) {
      progress.wholeMs = nowMs;
      progress.goal = undefined;
    } else if (progress.goal === undefined || index >= progress.goal.index) {
      progress.wholeMs = progress.goal?.seenMs ?? progress.wholeMs;
      progress.goal = { index: stream.leaderLastIndex, seenMs: nowMs };
    }
    return nowMs - progress.wholeMs <= FRESH_MS;
  }
}
