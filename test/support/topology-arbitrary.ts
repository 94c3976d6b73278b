/** Arbitrary topologies for property tests: valid by construction. */

import * as fc from "fast-check";
import { type ClusterId, type NodeId, replicaId, tableId } from "../../node/meta/ids.ts";
import type { LeaseRules } from "../../node/meta/lease-rules.ts";
import type { ExternalAccess } from "../../node/meta/topology/external-access.ts";
import { type SetMark, withSetMark } from "../../node/meta/topology/in-sync-set.ts";
import type {
  Replica,
  SlotAssignment,
  Topology,
  TopologyNode,
  TopologyTable,
} from "../../node/meta/topology/topology.ts";

export const CLUSTER = "c".repeat(32) as ClusterId;
/**
 * The secret of the nodes that run inside a test's process. All workers use the same node ids, and a node may still dial a port
 * that another worker has got since. With a shared secret, that link would replace one of the other test's links.
 */
export const PEER_SECRET = `the secret of process ${process.pid}`;

/** Returns the node id that is `number` in hex, padded with zeros. */
export function nodeIdOf(number: number): NodeId {
  return number.toString(16).padStart(32, "0") as NodeId;
}

/** Returns an active topology node whose id and name are derived from `number`. */
export function topologyNode(number: number, over: Partial<TopologyNode> = {}): TopologyNode {
  return {
    id: nodeIdOf(number),
    name: `demo-nodes-${number}`,
    host: "127.0.0.1",
    peerPort: 9222,
    httpPort: 9223,
    announceHost: "127.0.0.1",
    announcePort: 9221,
    zone: "",
    state: "active",
    ...over,
  };
}

const NODE_NUMBERS = [1, 2, 3, 4, 5];

function slotArbitrary(): fc.Arbitrary<SlotAssignment> {
  return fc
    .tuple(
      fc.uniqueArray(fc.constantFrom(...NODE_NUMBERS), { maxLength: 4 }),
      fc.uniqueArray(fc.integer({ min: 1, max: 2 ** 48 - 1 }), { minLength: 4, maxLength: 4 }),
      fc.integer({ min: 0, max: 2 ** 40 }),
      fc.nat(),
    )
    .map(([nodes, ids, term, pick]) => {
      const replicas: Replica[] = nodes.map((node, i) => ({ id: replicaId(ids[i] as number), node: nodeIdOf(node) }));
      return { term, leader: (pick % (replicas.length + 1)) - 1, replicas };
    });
}

function markedSlotArbitrary(): fc.Arbitrary<SlotAssignment> {
  return fc.tuple(slotArbitrary(), fc.nat(5), fc.nat(15), fc.boolean()).map(([slot, pick, learners, acceptsLoss]) => {
    const replicas = slot.replicas.map((one, i): Replica => (learners & (1 << i) ? { ...one, isLearner: true } : one));
    const successor = replicas[pick]?.id;
    return { ...slot, replicas, ...(successor !== undefined && { successor }), ...(acceptsLoss && { acceptsLoss }) };
  });
}

function synchronousSlotArbitrary(): fc.Arbitrary<SlotAssignment> {
  const mark = fc.oneof(fc.constantFrom<SetMark>("out", "member"), fc.integer({ min: 0, max: 2 ** 42 }));
  return fc.tuple(markedSlotArbitrary(), fc.array(mark, { maxLength: 4 })).map(([slot, marks]) => ({
    ...slot,
    replicas: slot.replicas.map((replica, i) => withSetMark(replica, marks[i] ?? "out")),
  }));
}

function leasesArbitrary(): fc.Arbitrary<LeaseRules> {
  const ids = NODE_NUMBERS.map(nodeIdOf);
  const bars = fc.dictionary(fc.constantFrom(...ids), fc.record({ epoch: fc.nat(), isLifted: fc.boolean() }));
  return fc.record(
    { granters: fc.subarray(ids), formerGranters: fc.subarray(ids), sinceEpoch: fc.nat(), bars, detectionMs: fc.nat() },
    { requiredKeys: ["granters", "sinceEpoch", "bars", "detectionMs"] },
  );
}

function externalArbitrary(): fc.Arbitrary<ExternalAccess | undefined> {
  const at = (port: number) => ({ "demo-nodes-1": { host: "203.0.113.1", port } });
  return fc.constantFrom(undefined, ...[{}, at(6379), at(30_000)].map((addresses) => ({ port: 9224, addresses })));
}

export function slotsArbitrary(counts = [1, 2, 4, 16, 64]): fc.Arbitrary<readonly SlotAssignment[]> {
  return fc
    .tuple(fc.constantFrom(...counts), fc.constantFrom(slotArbitrary, markedSlotArbitrary, synchronousSlotArbitrary))
    .chain(([count, slot]) => fc.array(slot(), { minLength: count, maxLength: count }));
}

function tableArbitrary(id: number): fc.Arbitrary<[TopologyTable, readonly SlotAssignment[] | undefined]> {
  return fc
    .tuple(
      slotsArbitrary(),
      fc.integer({ min: 1, max: 3 }),
      fc.boolean(),
      fc.boolean(),
      fc.nat(2),
      fc.constantFrom(undefined, "joining", "on"),
    )
    .map(([slots, replicas, isPlaced, hasPassword, minInSyncReplicas, synchrony]) => [
      {
        id: tableId(id),
        name: `t${id}`,
        slots: slots.length,
        replicas,
        consistency: "Asynchronous",
        clientRouting: "Forward",
        hashSeed: "0123456789abcdef",
        passwordHashes: hasPassword ? ["a".repeat(64)] : [],
        ...(minInSyncReplicas > 0 && { minInSyncReplicas }),
        ...(synchrony && { synchrony }),
      },
      isPlaced ? slots : undefined,
    ]);
}

/** Topologies of one cluster with nodes 1 … 5 and some of the tables 1 … 3. */
export function topologyArbitrary(): fc.Arbitrary<Topology> {
  const nodes = fc.tuple(
    ...NODE_NUMBERS.map((n) =>
      fc.constantFrom("active", "draining").map((state) => topologyNode(n, { state: state as "active" })),
    ),
  );
  const tables = fc.tuple(fc.option(tableArbitrary(1)), fc.option(tableArbitrary(2)), fc.option(tableArbitrary(3)));
  return fc
    .tuple(
      nodes,
      tables,
      fc.nat(1000),
      fc.constantFrom([], ["http://m0:9230"]),
      fc.constantFrom({}, { maxClients: "5" }, { maxClients: "6", fsync: "no" }),
      leasesArbitrary(),
      externalArbitrary(),
    )
    .map(([nodes, tables, epoch, managers, nodeConfig, leases, external]) => {
      const present = tables.filter((table) => table !== null);
      return {
        clusterId: CLUSTER,
        epoch,
        nodes: new Map(nodes.map((node) => [node.id, node])),
        tables: new Map(present.map(([table]) => [table.id, table])),
        assignments: new Map(present.flatMap(([table, slots]) => (slots ? [[table.id, slots]] : []))),
        adminPasswordHashes: [],
        nodeConfig,
        featureLevel: 2,
        leases,
        ...(external && { external }),
        managers,
      };
    });
}
