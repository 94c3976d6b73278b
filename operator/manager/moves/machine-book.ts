/**
 * Keeps in memory the machine that each node last reported.
 * Managers of 0.2.0 do not know this field and would erase it, so it is stored in the metadata only from MACHINES_LEVEL on.
 * Every heartbeat repeats the machine, so it is known at lower levels too.
 */

import { MACHINES_LEVEL } from "../../../node/meta/api/machines-api.ts";
import type { RegisterRequest } from "../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import { type ClusterState, type NodeRecord, withEntry } from "../core/cluster-state.ts";

type Report = Pick<RegisterRequest, "nodeId" | "startId" | "machine">;

export class MachineBook {
  readonly #reports = new Map<NodeId, Report>();

  note({ nodeId, startId, machine }: Report): void {
    this.#reports.set(nodeId, { nodeId, startId, machine });
  }

  machineOf({ node, startId, machine }: NodeRecord): string | undefined {
    const report = this.#reports.get(node.id);
    return report?.startId === startId ? report.machine : machine;
  }

  /**
   * Adds the reported machines to the state, regardless of the feature level.
   * The result is for the status, and must not be stored.
   */
  overlay(state: ClusterState): ClusterState {
    let { nodes } = state;
    for (const [id, record] of state.nodes) {
      const machine = this.machineOf(record);
      if (machine !== record.machine) nodes = withEntry(nodes, id, { ...record, machine });
    }
    return nodes === state.nodes ? state : { ...state, nodes };
  }

  /** Adds the reported machines to the state if the feature level allows storing them. */
  record(state: ClusterState): ClusterState {
    return state.settings.featureLevel < MACHINES_LEVEL ? state : this.overlay(state);
  }
}
