/**
 * The machine that each node last reported, in memory. Nodes report it with every heartbeat, so a manager learns it even if a
 * manager of 0.2.0 took the registration. It is stored only from MACHINES_LEVEL on, because such a manager would erase it.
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

  /** The state with the reported machines at any feature level, for the status. It must not be stored. */
  overlay(state: ClusterState): ClusterState {
    let { nodes } = state;
    for (const [id, record] of state.nodes) {
      const machine = this.machineOf(record);
      if (machine !== record.machine) nodes = withEntry(nodes, id, { ...record, machine });
    }
    return nodes === state.nodes ? state : { ...state, nodes };
  }

  /** The state to plan with and to store. */
  record(state: ClusterState): ClusterState {
    return state.settings.featureLevel < MACHINES_LEVEL ? state : this.overlay(state);
  }
}
