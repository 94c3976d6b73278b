/**
 * A table as Redis Cluster's clients know one: masters with their ranges of Redis slots, each with its replicas.
 * Here every slot has replicas of its own, so a node may lead some slots and follow in others. Clients take a node for a
 * master or for a replica of one master, and what CLUSTER SLOTS, SHARDS, NODES and REPLICAS say must agree. So a node that
 * leads a slot is a master and nothing else, and one that only follows is a replica of the node that it follows in most slots.
 * A learner has only a part of the data, and a retired node is gone, so neither counts as following.
 */

import { redisSlotRange } from "../../meta/slot.ts";
import type { SlotAssignment, Topology, TopologyNode } from "../../meta/topology.ts";
import type { Session } from "./session.ts";

/** A master with what it leads; without ranges where it holds nothing of the table. */
export interface ClusterShard {
  readonly master: TopologyNode;
  /** By id. */
  readonly replicas: readonly TopologyNode[];
  /** In order; neighbours are one. */
  readonly ranges: readonly SlotRange[];
}

export interface SlotRange {
  readonly first: number;
  last: number;
}

/** The shards of the connection's table, by their first slots; members of the cluster that hold nothing come last. */
export function shardsOf(session: Session): readonly ClusterShard[] {
  const { table } = session.access;
  const topology = session.cluster.current();
  const ranges = new Map<TopologyNode, SlotRange[]>();
  const followed = new Map<TopologyNode, Map<TopologyNode, number>>();
  (topology.assignments.get(table.id) ?? []).forEach((assignment, slot) => {
    const { leader, followers } = membersOf(topology, assignment);
    if (leader === undefined) return;
    addRange(ranges, leader, redisSlotRange(slot, table.slots));
    for (const follower of followers) {
      const counts = followed.get(follower) ?? new Map<TopologyNode, number>();
      followed.set(follower, counts.set(leader, (counts.get(leader) ?? 0) + 1));
    }
  });
  const masters = new Map([...followed].map(([follower, counts]) => [follower, mostOf(counts)]));
  const shards = [...ranges].map(([master, own]) => {
    const replicas = [...masters].flatMap(([node, its]) => (its === master && !ranges.has(node) ? [node] : []));
    return { master, replicas: replicas.sort((a, b) => (a.id < b.id ? -1 : 1)), ranges: own };
  });
  const idle = [...topology.nodes.values()].filter(
    (node) => node.state !== "retired" && !ranges.has(node) && !followed.has(node),
  );
  return [...shards, ...idle.map((master) => ({ master, replicas: [], ranges: [] }))];
}

function membersOf({ nodes }: Topology, { replicas, leader }: SlotAssignment) {
  const found = replicas.map((replica) => nodes.get(replica.node));
  const followers = found.filter(
    (node, i): node is TopologyNode =>
      node !== undefined && node.state !== "retired" && i !== leader && !replicas[i]?.isLearner,
  );
  return { leader: found[leader], followers };
}

function addRange(ranges: Map<TopologyNode, SlotRange[]>, leader: TopologyNode, range: SlotRange): void {
  const own = ranges.get(leader) ?? [];
  const before = own.at(-1);
  if (before?.last === range.first - 1) before.last = range.last;
  else own.push({ ...range });
  ranges.set(leader, own);
}

function mostOf(counts: ReadonlyMap<TopologyNode, number>): TopologyNode | undefined {
  return [...counts].reduce((most, one) => (one[1] > most[1] ? one : most))[0];
}
