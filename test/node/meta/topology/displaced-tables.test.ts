import { describe, expect, test } from "vitest";
import { replicaId, tableId } from "../../../../node/meta/ids.ts";
import { decodeTopology, encodeTopology } from "../../../../node/meta/topology/codec.ts";
import {
  forgetUnheld,
  keepDisplaced,
  listDisplaced,
  listFormerTables,
} from "../../../../node/meta/topology/displaced-tables.ts";
import type { Topology } from "../../../../node/meta/topology/topology.ts";
import { CLUSTER, nodeIdOf, topologyNode } from "../../../support/topology-arbitrary.ts";

const [HOLDER, OTHER] = [nodeIdOf(1), nodeIdOf(2)];

/** Returns a topology with one table, whose id is 5. Its only slot has a replica on each of the two nodes. */
function topologyWith(name: string, hashSeed: string, epoch: number): Topology {
  const id = tableId(5);
  const table = { id, name, slots: 1, replicas: 2, hashSeed, passwordHashes: [] };
  const replicas = [
    { id: replicaId(7), node: HOLDER },
    { id: replicaId(8), node: OTHER },
  ];
  return {
    clusterId: CLUSTER,
    epoch,
    nodes: new Map([1, 2, 3].map((number) => [nodeIdOf(number), topologyNode(number)])),
    tables: new Map([[id, { ...table, consistency: "Asynchronous", clientRouting: "Forward" }]]),
    assignments: new Map([[id, [{ term: 4, leader: 0, replicas }]]]),
    adminPasswordHashes: [],
    nodeConfig: {},
    featureLevel: 1,
    managers: [],
  };
}

const alpha = topologyWith("alpha", "a".repeat(16), 9);
const beta = topologyWith("beta", "b".repeat(16), 12);

describe("when a new topology reuses a table's id for a different table", () => {
  test("a node keeps its replicas of the old table, leaderless and under a .displaced name", () => {
    const kept = keepDisplaced(alpha, beta, HOLDER);
    expect(kept.epoch).toBe(12);
    expect([...kept.tables.values()]).toMatchObject([{ name: "alpha.displaced-5", hashSeed: "a".repeat(16) }]);
    expect(kept.assignments.get(tableId(5))).toEqual([
      { term: 4, leader: -1, replicas: alpha.assignments.get(tableId(5))?.[0]?.replicas },
    ]);
    expect(listFormerTables(kept)).toEqual([...alpha.tables.values()]);
    expect(listDisplaced(kept)).toEqual(["alpha"]);
    expect(decodeTopology(encodeTopology(kept))).toMatchObject({ ok: true });
  });

  test("the old table is kept across updates and restarts, until the managers remove the id", () => {
    const kept = keepDisplaced(alpha, beta, HOLDER);
    expect(forgetUnheld(kept)).toBe(kept);
    expect(keepDisplaced(kept, { ...beta, epoch: 13 }, HOLDER)).toEqual({ ...kept, epoch: 13 });
    const without = { ...beta, epoch: 14, tables: new Map(), assignments: new Map() };
    expect(keepDisplaced(kept, without, HOLDER)).toBe(without);
  });

  test("a node without replicas of the old table hides the new table until its next restart", () => {
    const kept = keepDisplaced(alpha, beta, nodeIdOf(3));
    expect(kept.assignments.size).toBe(0);
    expect(kept.tables.get(tableId(5))?.name).toBe("alpha.displaced-5");
    expect(listDisplaced(kept)).toEqual([]);
    const restarted = forgetUnheld(kept);
    expect(restarted.tables.size).toBe(0);
    expect(keepDisplaced(restarted, beta, nodeIdOf(3))).toBe(beta);
  });

  test("keepDisplaced changes nothing if the table is in fact the same, or there is no earlier topology", () => {
    const next = topologyWith("alpha", "a".repeat(16), 12);
    expect(keepDisplaced(alpha, next, HOLDER)).toBe(next);
    expect(keepDisplaced(undefined, next, HOLDER)).toBe(next);
  });
});
