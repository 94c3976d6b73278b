/**
 * The replicator's client for the manager. If a reply has a new epoch, the new topology is passed to the node links before the
 * reply is returned.
 */

import { messageOf } from "../../node/base/errors.ts";
import type { StandbyReply, StandbyReport } from "../../node/meta/api/standby-api.ts";
import type { Topology } from "../../node/meta/topology/topology.ts";
import type { StandbyManager } from "./ports.ts";

interface ClusterFollowerDeps {
  readonly manager: {
    topology(): Promise<Topology>;
    reportStandby(table: string, report: StandbyReport, signal: AbortSignal): Promise<StandbyReply>;
  };
  readonly onTopology: (topology: Topology) => void;
}

export class ClusterFollower implements StandbyManager {
  readonly #table: string;
  readonly #deps: ClusterFollowerDeps;
  #epoch: number | undefined;
  #failure = "waiting for a manager";

  constructor(table: string, deps: ClusterFollowerDeps) {
    this.#table = table;
    this.#deps = deps;
  }

  /** The reasons why the replicator is not ready. Readiness never depends on the store, because a promotion must work without it. */
  get unready(): readonly string[] {
    return this.#epoch === undefined ? [this.#failure] : [];
  }

  async report(report: StandbyReport, signal: AbortSignal): Promise<StandbyReply> {
    const { manager, onTopology } = this.#deps;
    try {
      const reply = await manager.reportStandby(this.#table, report, signal);
      if (reply.epoch === this.#epoch) return reply;
      const topology = await manager.topology();
      signal.throwIfAborted();
      onTopology(topology);
      this.#epoch = topology.epoch;
      return reply;
    } catch (error) {
      this.#failure = messageOf(error);
      throw error;
    }
  }
}
