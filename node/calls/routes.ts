/**
 * The newest topology in the form that calls are routed by, and a way to wait for the next one.
 * A call whose slot nobody can serve right now (its leader is changing or recovering) waits here, bounded,
 * instead of failing: a planned switch is then a short pause for its clients.
 */

import { present } from "../base/assert.ts";
import type { Clock } from "../base/clock.ts";
import type { NodeId } from "../meta/ids.ts";
import type { Topology } from "../meta/topology.ts";
import { RouteTable } from "./core/route.ts";
import { noLeaderText, notServedText } from "./refusals.ts";
import type { CallTarget } from "./slot-call.ts";
import { Waiters } from "./waiters.ts";

/** How often a waiting call looks again while the topology stays the same: a replica that recovers says nothing. */
const LOOK_AGAIN_MS = 10;

export class Routes {
  readonly self: NodeId;
  /** Undefined until a topology is known. */
  table: RouteTable | undefined;
  epoch = 0;
  readonly #waiters: Waiters;
  #topology: Topology | undefined;

  constructor(self: NodeId, clock: Clock) {
    this.self = self;
    this.#waiters = new Waiters(clock, LOOK_AGAIN_MS);
  }

  get topology(): Topology {
    return present(this.#topology, "topology");
  }

  update(topology: Topology): void {
    this.#topology = topology;
    this.table = new RouteTable(topology, this.self);
    this.epoch = topology.epoch;
    this.#waiters.wakeAll();
  }

  /** Calls `again` once, after the next topology or a short while. */
  lookAgain(again: () => void): void {
    this.#waiters.add(again);
  }

  /** The error for a call that nobody has taken. */
  explain({ table, slot }: CallTarget): string {
    const kind = this.table?.find(table.id, slot).kind ?? "noSlot";
    return (kind === "noLeader" || kind === "noSlot" ? noLeaderText : notServedText)(table.name, slot);
  }
}
