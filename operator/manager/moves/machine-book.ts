/** Remembers which machine each node runs on, as reported in every heartbeat, and stores it in the node's metadata record. */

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

  /** Returns the state in which each node's record names the machine that the node has reported. */
  record(state: ClusterState): ClusterState {
    let { nodes } = state;
    for (const [id, record] of state.nodes) {
      const machine = this.machineOf(record);
      if (machine !== record.machine) nodes = withEntry(nodes, id, { ...record, machine });
    }
    return nodes === state.nodes ? state : { ...state, nodes };
  }
}
