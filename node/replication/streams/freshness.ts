/**
 * Decides whether a follower is recent enough to answer reads. Its stream must be running, and its leader's node must be
 * answering heartbeats. Their replies must prove that the follower has executed all but the last moment of the leader's log.
 */

import type { Clock } from "../../base/clock.ts";
import type { NodeId, TableId } from "../../meta/ids.ts";
import type { ReplicationFollower } from "./follower.ts";

/** The limit both for the leader's silence and for the follower's lag in executing. */
export const FRESH_MS = 500;
/** The age that a read can have, whatever delays the replies: the manual's one second, less 1 % for the drift of clocks. */
const MAX_AGE_MS = 990;

export interface FreshnessDeps {
  readonly clock: Clock;
  readonly follower: Pick<ReplicationFollower, "streamOf" | "leaderOf">;
  /** When the node last answered a heartbeat, monotonic ms. */
  readonly heardMs: (node: NodeId) => number | undefined;
}

export class Freshness {
  readonly #deps: FreshnessDeps;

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
    const { leaderEnd, log } = stream;
    const { index } = log.applied;
    const isRecent = leaderEnd.lagMs(index, nowMs) <= FRESH_MS && nowMs - leaderEnd.wholeMs(index) <= MAX_AGE_MS;
    return isRecent && leaderEnd.isCurrent;
  }
}
