import { expect, test } from "vitest";
import { tableId } from "../../../node/meta/ids.ts";
import { keepDisplaced } from "../../../node/meta/topology/displaced-tables.ts";
import type { Topology, TopologyTable } from "../../../node/meta/topology/topology.ts";
import { ShownReplicas } from "../../../node/replication/shown-replicas.ts";
import type { ReplicaLog } from "../../../node/shard/replica/replica-log.ts";
import { CLUSTER, nodeIdOf } from "../../support/topology-arbitrary.ts";

const SELF = nodeIdOf(1);
const EMPTY: Topology = {
  clusterId: CLUSTER,
  epoch: 1,
  nodes: new Map(),
  tables: new Map(),
  assignments: new Map(),
  adminPasswordHashes: [],
  nodeConfig: {},
  featureLevel: 1,
  managers: [],
};

function withTables(...seeds: readonly string[]): Topology {
  const tables = seeds.map((hashSeed, i): TopologyTable => {
    const id = tableId(i + 1);
    const kind = { consistency: "Asynchronous", clientRouting: "Forward" } as const;
    return { id, name: `t${hashSeed}`, slots: 1, replicas: 1, hashSeed, passwordHashes: [], ...kind };
  });
  return { ...EMPTY, tables: new Map(tables.map((table) => [table.id, table])) };
}

test("a replica is hidden from peers once its table's id is reused for another table", () => {
  const log = {} as ReplicaLog;
  let topology = withTables("a", "b");
  const shown = new ShownReplicas({ current: () => topology }, { find: () => log });
  expect(shown.find(tableId(1), 0)).toBe(log);
  topology = keepDisplaced(topology, withTables("c", "b"), SELF);
  expect(shown.find(tableId(1), 0)).toBeUndefined();
  expect(shown.find(tableId(2), 0)).toBe(log);
});
