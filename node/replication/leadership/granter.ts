/**
 * The voting side of leases. It answers the heartbeats of other nodes with lease votes (grants).
 *
 * Invariants
 * 1. A node gets no vote if the topology revokes its lease, retires it or does not list it.
 * 2. Each vote is remembered until it expires.
 *    The previous process is assumed to have voted for every node just before this one started.
 */

import type { Clock } from "../../base/clock.ts";
import type { NodeId } from "../../meta/ids.ts";
import { BOUND_MS, GRANT_MS, isBarred, mayHoldLease } from "../../meta/lease-rules.ts";
import type { TopologySource } from "../../meta/topology/source.ts";
import type { Topology } from "../../meta/topology/topology.ts";
import type { Heartbeat } from "../../wire/heartbeat.ts";
import type { Channel } from "../channel.ts";
import type { BehindStreams } from "../streams/behind-streams.ts";
import type { ClockWatch } from "./clock-watch.ts";

/** The sources of what a reply carries besides the vote. */
interface ReplySources {
  readonly clocks: Pick<ClockWatch, "read">;
  readonly behind: Pick<BehindStreams, "take">;
}

export class Granter {
  readonly #source: TopologySource;
  readonly #clock: Clock;
  readonly #sources: ReplySources;
  readonly #startedMs: number;
  readonly #grantedMs = new Map<NodeId, number>();

  constructor(source: TopologySource, clock: Clock, sources: ReplySources) {
    this.#sources = sources;
    this.#source = source;
    this.#clock = clock;
    this.#startedMs = clock.monotonicMs();
  }

  /** The message handlers for the links that this node accepts. */
  readonly handlers = {
    heartbeat: (channel: Channel, _id: number, message: Heartbeat): void => this.#answer(channel, message),
  };

  /**
   * Returns the nodes that get no more lease votes from this node, even after a restart.
   * Each comes with the ms until its last vote expires.
   */
  promises(kept: Topology | undefined): [NodeId, number][] {
    const nowMs = this.#clock.monotonicMs();
    return [...(kept?.nodes.values() ?? [])]
      .filter(({ id, state }) => state === "retired" || isBarred(kept?.leases, id))
      .map(({ id }) => [id, Math.max(0, Math.ceil((this.#grantedMs.get(id) ?? this.#startedMs) + BOUND_MS - nowMs))]);
  }

  #answer(channel: Channel, { sequence, grantMs: askedMs, epoch }: Heartbeat): void {
    const node = channel.peer as NodeId;
    const topology = this.#source.current();
    const isMember = (topology?.nodes.get(node)?.state ?? "retired") !== "retired";
    const grantMs = isMember && mayHoldLease(topology?.leases, node, epoch) ? Math.min(askedMs, GRANT_MS) : 0;
    if (grantMs > 0) this.#grantedMs.set(node, this.#clock.monotonicMs());
    channel.sendUrgent("heartbeatReply", 0, {
      sequence,
      epoch: topology?.epoch ?? 0,
      grantMs,
      clock: this.#sources.clocks.read(),
      behind: this.#sources.behind.take(channel),
    });
  }
}
