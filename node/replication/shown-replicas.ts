/**
 * The replicas of this node that peers may see. Replicas of displaced tables are hidden (meta/topology/displaced-tables.ts).
 * A displaced table's id now belongs to another table, and a peer that asks for that id must not get the old table's data.
 */

import type { TableId } from "../meta/ids.ts";
import { displacedIds } from "../meta/topology/displaced-tables.ts";
import type { TopologySource } from "../meta/topology/source.ts";
import type { Topology } from "../meta/topology/topology.ts";
import type { ReplicaHost } from "../shard/replica/replica-host.ts";
import type { ReplicaLog } from "../shard/replica/replica-log.ts";

/** The lookup of local replicas, for code that answers peers. */
export type ReplicaFinder = Pick<ReplicaHost, "find">;

export class ShownReplicas implements ReplicaFinder {
  readonly #source: Pick<TopologySource, "current">;
  readonly #host: ReplicaFinder;
  /** The topology from which `#displaced` was computed. */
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
