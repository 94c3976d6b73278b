/**
 * Remembers which machine each node runs on, as reported in every heartbeat.
 * From feature level MACHINES_LEVEL on, the machine is also stored in the node's metadata record.
 * Below that level it is kept in memory only, because managers of 0.2.0 would erase the field.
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
   * Returns a copy of the state in which each node's record names the machine that the node has reported.
   * This ignores the feature level, so use it only for the status. Use `record` for a state that will be stored.
   */
  overlay(state: ClusterState): ClusterState {
    let { nodes } = state;
    for (const [id, record] of state.nodes) {
      const machine = this.machineOf(record);
      if (machine !== record.machine) nodes = withEntry(nodes, id, { ...record, machine });
    }
    return nodes === state.nodes ? state : { ...state, nodes };
  }

  /** Writes each node's reported machine into its record. Changes nothing below the feature level MACHINES_LEVEL. */
  record(state: ClusterState): ClusterState {
    return state.settings.featureLevel < MACHINES_LEVEL ? state : this.overlay(state);
  }
}
