/**
 * The granting side of leases: answers the heartbeats of other nodes.
 *
 * Invariants
 * 1. A node that the topology bars, retires or does not know gets no grant.
 * 2. What was granted is remembered until it has run out. An earlier process may have granted to any node until this one began.
 */

import type { Clock } from "../../base/clock.ts";
import type { NodeId } from "../../meta/ids.ts";
import { BOUND_MS, GRANT_MS, isBarred, mayHoldLease } from "../../meta/lease-rules.ts";
import type { TopologySource } from "../../meta/topology/source.ts";
import type { Topology } from "../../meta/topology/topology.ts";
import type { Heartbeat } from "../../wire/heartbeat.ts";
import { CLOCK_VERSION } from "../../wire/protocol-version.ts";
import type { Channel } from "../channel.ts";
import type { ClockWatch } from "./clock-watch.ts";

export class Granter {
  readonly #source: TopologySource;
  readonly #clock: Clock;
  readonly #clocks: Pick<ClockWatch, "read">;
  readonly #startedMs: number;
  readonly #grantedMs = new Map<NodeId, number>();

  constructor(source: TopologySource, clock: Clock, clocks: Pick<ClockWatch, "read">) {
    this.#clocks = clocks;
    this.#source = source;
    this.#clock = clock;
    this.#startedMs = clock.monotonicMs();
  }

  /** What the links that this node accepted hear about grants. */
  readonly handlers = {
    // Nodes of protocol 3 name the slots that they lead. They serve without grants, so the slots do not matter.
    grantSet: (): void => {},
    heartbeat: (channel: Channel, _id: number, message: Heartbeat): void => this.#answer(channel, message),
  };

  /** The nodes that this one grants nothing even after a restart, each with the ms until its last grant has run out. */
  promises(kept: Topology | undefined): [NodeId, number][] {
    const nowMs = this.#clock.monotonicMs();
    return [...(kept?.nodes.values() ?? [])]
      .filter(({ id, state }) => state === "retired" || isBarred(kept?.leases, id))
      .map(({ id }) => [id, Math.max(0, Math.ceil((this.#grantedMs.get(id) ?? this.#startedMs) + BOUND_MS - nowMs))]);
  }

  #answer(channel: Channel, { sequence, grantMs: askedMs, grantSet, epoch }: Heartbeat): void {
    const node = channel.peer as NodeId;
    const topology = this.#source.current();
    const isMember = (topology?.nodes.get(node)?.state ?? "retired") !== "retired";
    const grantMs = isMember && mayHoldLease(topology?.leases, node, epoch) ? Math.min(askedMs, GRANT_MS) : 0;
    if (grantMs > 0) this.#grantedMs.set(node, this.#clock.monotonicMs());
    const reply = { sequence, epoch: topology?.epoch ?? 0, grantMs, grantSet, refused: [] };
    const takesClock = (channel.version ?? CLOCK_VERSION) >= CLOCK_VERSION;
    channel.sendUrgent("heartbeatReply", 0, takesClock ? { ...reply, clock: this.#clocks.read() } : reply);
  }
}
