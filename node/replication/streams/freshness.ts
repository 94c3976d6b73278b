/**
 * Whether a replica that follows is recent enough to answer reads. It is while its stream runs, its leader's node answers
 * heartbeats, and it has executed all that the leader had reported a moment ago.
 */

import type { Clock } from "../../base/clock.ts";
import type { NodeId, TableId } from "../../meta/ids.ts";
import type { ReplicationFollower } from "./follower.ts";

/** For how long the leader may have been silent, and how old the oldest entry may be that is known and not executed. */
export const FRESH_MS = 500;

interface Progress {
  /** When the leader had reported nothing that is not executed by now, monotonic ms. */
  wholeMs: number;
  /** An end of the leader's log that is not executed yet, and when it was looked at. */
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
  /** It is brought up to date by reads, so replication pays nothing for it. */
  readonly #progress = new WeakMap<object, Progress>();

  constructor(deps: FreshnessDeps) {
    this.#deps = deps;
  }

  /** Whether it has executed every entry that its leader has reported. */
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
