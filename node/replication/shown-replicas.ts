/**
 * The replicas of this node as peers see them: without those of displaced tables (meta/topology/displaced-tables.ts). A peer
 * that asks for a slot of the table that has the id now must not be given the data of the one that had it.
 */

import type { TableId } from "../meta/ids.ts";
import { displacedIds } from "../meta/topology/displaced-tables.ts";
import type { TopologySource } from "../meta/topology/source.ts";
import type { Topology } from "../meta/topology/topology.ts";
import type { ReplicaHost } from "../shard/replica/replica-host.ts";
import type { ReplicaLog } from "../shard/replica/replica-log.ts";

/** What those need who answer peers. */
export type ReplicaFinder = Pick<ReplicaHost, "find">;

export class ShownReplicas implements ReplicaFinder {
  readonly #source: Pick<TopologySource, "current">;
  readonly #host: ReplicaFinder;
  /** The topology that they were computed from. */
  #topology: Topology | undefined;
  #displaced: ReadonlySet<TableId> = new Set();

  constructor(source: Pick<TopologySource, "current">, host: ReplicaFinder) {
    this.#source = source;
    this.#host = host;
  }

  find(table: TableId, slot: number): ReplicaLog | undefined {
    const topology = this.#source.current();
    if (topology !== undefined && topology !== this.#topology) {
      this.#topology = topology;
      this.#displaced = displacedIds(topology);
    }
    return this.#displaced.has(table) ? undefined : this.#host.find(table, slot);
  }
}
