/** Cluster states for tests of the manager's decisions. */

import type { RegisterRequest, TableSpec } from "../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import { MAX_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import {
  type ClusterState,
  emptyState,
  type ObservedPosition,
  type TableRecord,
} from "../../../operator/manager/core/cluster-state.ts";
import { putCluster, putTable } from "../../../operator/manager/core/desired-state.ts";
import { withLevel } from "../../../operator/manager/core/feature-level.ts";
import type { PlanContext } from "../../../operator/manager/core/plan.ts";
import { recordStart } from "../../../operator/manager/core/registration.ts";
import { CLUSTER, nodeIdOf } from "../topology-arbitrary.ts";

export function registerRequest(number: number, over: Partial<RegisterRequest> = {}): RegisterRequest {
  return {
    nodeId: nodeIdOf(number),
    startId: "5".repeat(32),
    name: `demo-nodes-${number}`,
    host: "127.0.0.1",
    peerPort: 9222,
    httpPort: 9223,
    announceHost: "127.0.0.1",
    announcePort: 9221,
    zone: "",
    programVersion: "0.1.0",
    maxFeatureLevel: MAX_FEATURE_LEVEL,
    knownEpoch: 0,
    replicas: [],
    ...over,
  };
}

/** The fields of a spec that opts out of the default, synchronous mode. */
export const ASYNCHRONOUS = { replication: "Asynchronous" } as const;

export function tableSpec(over: Partial<TableSpec> = {}): TableSpec {
  return {
    slots: 64,
    replicas: null,
    consistency: "Asynchronous",
    clientRouting: "Forward",
    passwordHashes: [],
    ...over,
  };
}

/** Returns a cluster state with one registered node for each entry of `zones`, and a spec that asks for that many nodes. */
export function clusterWith(zones: readonly string[]): ClusterState {
  let state = withLevel(emptyState(CLUSTER), MAX_FEATURE_LEVEL);
  const put = putCluster(state, {
    owner: "o",
    generation: 1,
    spec: { nodes: Math.max(1, zones.length), adminPasswordHashes: [] },
  });
  if (!put.ok) throw new Error(put.fault.message);
  state = put.state;
  for (const [i, zone] of zones.entries()) state = recordStart(state, registerRequest(i, { zone }));
  return state;
}

export function withTable(state: ClusterState, name: string, over: Partial<TableSpec> = {}): ClusterState {
  const put = putTable(state, {
    name,
    request: { owner: "o", generation: 1, spec: tableSpec(over) },
    nowMs: 0,
    hashSeed: "0123456789abcdef",
  });
  if (!put.ok) throw new Error(put.fault.message);
  return put.state;
}

/**
 * Returns a planning context in which every node is alive except those in `dead`.
 * Every replica reports `position`, which is in sync by default.
 */
export function planContext(
  over: Partial<PlanContext> & { readonly dead?: readonly NodeId[]; readonly position?: ObservedPosition } = {},
): PlanContext {
  return {
    nowMs: 0,
    isFenced: () => true,
    mayPlace: true,
    isAlive: (node) => !over.dead?.includes(node),
    positionOf: () => over.position ?? { term: 1, index: 1, state: 0 },
    ...over,
  };
}

/**
 * Gives the asynchronous tables `minInSyncReplicas`, which the API would refuse. They then stay as a table is before its in-sync sets
 * have begun: after that field was added, or after the migration of metadata below level 8.
 */
export function withMinInSyncOnly(state: ClusterState, minInSyncReplicas: number): ClusterState {
  const change = (record: TableRecord): TableRecord => ({
    ...record,
    spec: { ...record.spec, minInSyncReplicas },
    table: { ...record.table, minInSyncReplicas },
  });
  const tables = [...state.tables].map(
    ([id, record]) => [id, record.spec.replication === "Asynchronous" ? change(record) : record] as const,
  );
  return { ...state, tables: new Map(tables) };
}
