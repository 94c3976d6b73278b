/** Builds what the table controller observes, for the tests of its plan and its status. */

import type { TableReply } from "../../../node/meta/api/manager-api.ts";
import { tableSpec } from "../../../operator/api/v1alpha1/pika-table.ts";
import type { TableObservation, TableStatus } from "../../../operator/controllers/table/core/table-observation.ts";
import { CLUSTER_ID, leads, NOW_MS, observe } from "./cluster-observations.ts";

export interface TableScene {
  /** The table as the managers have it. */
  readonly known?: TableReply | undefined;
  readonly status?: TableStatus;
}

/** Observes the PikaTable `orders` with this spec, in a cluster of three nodes. */
export function seeTable(spec: object, { known, status = {} }: TableScene = {}): TableObservation {
  const metadata = { namespace: "team", name: "orders", uid: "uid", generation: 2 };
  const live = { metadata, spec: { clusterRef: { name: "demo" }, ...spec }, status };
  const tables = known ? [known] : [];
  return {
    live,
    spec: tableSpec.parse(live.spec),
    cluster: { ...observe({ nodes: {} }).live, status: { clusterID: CLUSTER_ID } },
    siblings: [live],
    password: undefined,
    manager: { kind: "Leads", status: leads(3).status, clusterId: CLUSTER_ID, tables, nodes: [] },
    clusterDomain: "cluster.local",
    nowMs: NOW_MS,
  };
}
