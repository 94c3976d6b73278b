/** Builds fake replies of the managers, for cluster states that are hard to produce with real processes. */

import type { Snapshot } from "../../../../console/server/core/snapshot.ts";
import type { NodeReply, StatusReply, TableReply } from "../../../../node/meta/api/manager-api.ts";
import type { ClusterId, NodeId, TableId } from "../../../../node/meta/ids.ts";
import { tableSpec } from "../../../support/managers/cluster-states.ts";

export const WHOLE = { total: 16, withLeader: 16, underReplicated: 0, lost: 0 };
export const IDLE_LOAD = { opsPerSecond: 5, connectedClients: 0, memoryBytes: 100, diskBytes: 10, tables: [] };

export function nodeReply(number: number, over: Partial<NodeReply> = {}): NodeReply {
  const ports = { peerPort: 1, httpPort: 2, announcePort: 3 };
  return {
    id: `${number}`.repeat(32) as NodeId,
    name: `demo-nodes-${number}`,
    host: "127.0.0.1",
    announceHost: "127.0.0.1",
    ...ports,
    zone: "",
    state: "active",
    programVersion: "0.8.0",
    isAlive: true,
    isReady: true,
    silentMs: 0,
    knownEpoch: 1,
    leads: 5,
    replicas: 10,
    load: IDLE_LOAD,
    unreachablePeers: [],
    drainedBy: null,
    lastPause: null,
    ...over,
  };
}

export function tableReply(number: number, over: Partial<TableReply> = {}): TableReply {
  const head = { id: number as TableId, name: `t${number}`, owner: "test", generation: 1, spec: tableSpec() };
  return { ...head, replicas: 2, slots: WHOLE, keys: 1, bytes: number, isReady: true, findings: [], ...over };
}

export function snapshotOf(over: Partial<Omit<Snapshot, "status">> = {}, status: Partial<StatusReply> = {}): Snapshot {
  return {
    status: {
      clusterId: "c".repeat(32) as ClusterId,
      epoch: 1,
      featureLevel: 8,
      leader: { id: "0".repeat(32), url: "http://127.0.0.1:1" },
      managers: [],
      nodes: { desired: 3, registered: 3, alive: 3, ready: 3 },
      tables: { total: 1, ready: 1 },
      slots: WHOLE,
      isReady: true,
      findings: [],
      ...status,
    },
    nodes: [0, 1, 2].map((number) => nodeReply(number)),
    tables: [tableReply(1)],
    moves: [],
    backups: [],
    live: undefined,
    ...over,
  };
}
