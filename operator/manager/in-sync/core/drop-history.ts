/**
 * Remembers which followers were dropped, to decide when each may be awaited again. Pure: the time is an argument.
 * A follower that fails while it is awaited pauses writes, so one that keeps failing must stay out for longer each time.
 * A restart of the follower's node clears its history, and so does the election of another manager.
 */

import type { ReplicaId } from "../../../../node/meta/ids.ts";
import type { Replica } from "../../../../node/meta/topology/topology.ts";
import type { ClusterState } from "../../core/cluster-state.ts";
import type { NodeReports } from "../../failover/core/leases.ts";
import type { Drop } from "./set-changes.ts";

/** The wait after the second unplanned drop in a row. It doubles with each further one. The first drop causes no wait. */
const FIRST_WAIT_MS = 1000;
const MAX_WAIT_MS = 30_000;
/** A drop is forgotten after this long. That is longer than a node takes to stop. */
const MEMORY_MS = 120_000;

interface Dropped {
  /** The process of the follower's node at the time of the drop. */
  readonly startId: string | undefined;
  readonly atMs: number;
  /** The number of unplanned drops in a row. */
  readonly count: number;
  readonly waitMs: number;
}

export class DropHistory {
  readonly #dropped = new Map<ReplicaId, Dropped>();

  note(state: ClusterState, { replica, reason }: Drop, nowMs: number): void {
    if (reason === "moved") return;
    const count = (this.#find(state, replica)?.count ?? 0) + 1;
    const backoffMs = count === 1 ? 0 : Math.min(FIRST_WAIT_MS * 2 ** (count - 2), MAX_WAIT_MS);
    const waitMs = reason === "stopping" ? MEMORY_MS : backoffMs;
    this.#dropped.set(replica.id, { startId: state.nodes.get(replica.node)?.startId, atMs: nowMs, count, waitMs });
  }

  /** Whether the follower's wait is over, and its node has reported since. An earlier report may not show the failure. */
  mayReturn(state: ClusterState, replica: Replica, reports: NodeReports): boolean {
    const dropped = this.#find(state, replica);
    return dropped === undefined || (reports.reportOf(replica.node)?.lastHeardMs ?? 0) > dropped.atMs + dropped.waitMs;
  }

  forgetOld(nowMs: number): void {
    for (const [replica, { atMs }] of this.#dropped) if (nowMs - atMs >= MEMORY_MS) this.#dropped.delete(replica);
  }

  #find(state: ClusterState, { id, node }: Replica): Dropped | undefined {
    const dropped = this.#dropped.get(id);
    return dropped?.startId === state.nodes.get(node)?.startId ? dropped : undefined;
  }
}
