/**
 * Implements `fsync: always` on a node without managers. Its slots take the reply path of synchronous tables, without followers.
 * So a write's reply waits for a sync on another thread, and reads of other keys go on meanwhile.
 */

import { present } from "../base/assert.ts";
import type { Clock } from "../base/clock.ts";
import type { Service } from "../base/lifecycle.ts";
import type { FsyncPolicy } from "../binlog/syncer.ts";
import type { DataPlane } from "../data-plane.ts";
import type { NodeId } from "../meta/ids.ts";
import type { Topology } from "../meta/topology/topology.ts";
import { wantedReplicas } from "../replication/core/replica-roles.ts";
import { SyncLeaders } from "../replication/in-sync/sync-leaders.ts";

export interface SyncedRepliesDeps {
  readonly clock: Clock;
  readonly self: NodeId;
  /** Its replicas must already lead. */
  readonly plane: DataPlane;
  readonly topology: Topology;
}

export class SyncedReplies implements Service {
  readonly #deps: SyncedRepliesDeps;
  readonly #leaders: SyncLeaders;

  constructor(deps: SyncedRepliesDeps) {
    const { clock, plane } = deps;
    this.#deps = deps;
    this.#leaders = new SyncLeaders({ clock, host: plane.replicas, limitMs: () => Number.POSITIVE_INFINITY });
  }

  async start(): Promise<void> {
    const { plane } = this.#deps;
    plane.onFsyncChanged = (policy) => this.#use(policy);
    this.#use(plane.log.syncer.policy);
    plane.log.syncer.doRepliesWait = true;
  }

  async stop(): Promise<void> {
    this.#deps.plane.log.syncer.doRepliesWait = false;
    this.#leaders.stop();
  }

  #use(policy: FsyncPolicy): void {
    const { plane, topology, self } = this.#deps;
    // The tables of a quarantined directory still have the settings of their cluster, which assume followers.
    const alone = { isConfirming: policy === "always", isTogether: true, minInSyncReplicas: 0 };
    for (const wanted of wantedReplicas(topology, self)) {
      const log = present(plane.replicas.find(wanted.table, wanted.slot), "a replica of a node without managers");
      this.#leaders.lead({ ...wanted, ...alone, term: log.term }, log);
    }
  }
}
