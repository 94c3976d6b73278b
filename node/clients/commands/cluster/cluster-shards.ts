/**
 * A table as Redis Cluster's clients know one: masters with their ranges of Redis slots, each with its replicas.
 * Here every slot has replicas of its own, so a node may lead some slots and follow in others. Clients take a node for a
 * master or for a replica of one master, and what CLUSTER SLOTS, SHARDS, NODES and REPLICAS say must agree. So a node that
 * leads a slot is a master and nothing else, and one that only follows is a replica of the node that it follows in most slots.
 * A learner has only a part of the data, and a retired node is gone, so neither counts as following.
 *
 * Any node answers DBSIZE, SCAN and KEYS for the whole table, and clients add up what the masters answer. So a table whose
 * slots lead together shows one master, also while its slots change their leader one by one, and no node that holds nothing of it.
 *
 * The slots of a Range table have nothing to do with Redis slots. It shows one master with all of these, which forwards.
 */

import type { NodeId } from "../../../meta/ids.ts";
import { REDIS_SLOT_COUNT, redisSlotRange } from "../../../meta/slot.ts";
import type { SlotAssignment, Topology, TopologyNode } from "../../../meta/topology/topology.ts";
import type { Session } from "../session.ts";

/** Redis's node names have 40 hex digits, ours 32: padded, as clients check the length. */
export function nodeName(id: NodeId): string {
  return id.padEnd(40, "0");
}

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

export interface SlotMembers {
  readonly leader: TopologyNode | undefined;
  readonly followers: readonly TopologyNode[];
}

/** The shards of the connection's table, by their first slots. In a spread table the nodes that hold nothing come last. */
export function shardsOf(session: Session): readonly ClusterShard[] {
  const topology = session.cluster.current();
  const table = topology.tables.get(session.access.table.id);
  if (session.access.table.ranges !== undefined) return shardsOfRanges(session);
  const shards = shardsByLeader(session);
  if (table?.leaders !== "Together") return shards;
  const led = shards.filter(({ ranges }) => ranges.length > 0);
  const master = masterOfTogether(session);
  // MOVED names the true leader of a slot, and clients must know that node.
  if (master === undefined || (table.clientRouting === "Redirect" && led.length > 1)) return led;
  const ranges = new Map<TopologyNode, SlotRange[]>();
  for (const range of led.flatMap((one) => one.ranges).sort((a, b) => a.first - b.first))
    addRange(ranges, master, range);
  const replicas = findHolders(session, "every").filter((node) => node !== master);
  return [{ master, replicas, ranges: ranges.get(master) ?? [] }];
}

/**
 * One shard, or none while no range has a leader. Nodes that see the same leaders name the same master, and it changes only
 * with the leader of one slot. A client whose master has died learns the next one from the replicas.
 */
function shardsOfRanges(session: Session): readonly ClusterShard[] {
  const { cluster } = session;
  const together = masterOfTogether(session);
  const master = together ?? cluster.findEntryNode();
  if (master === undefined) return [];
  const holders = together ? findHolders(session, "every") : findHolders(session, "some");
  const replicas = holders.filter((node) => node !== master && !cluster.isDown(node.id));
  return [{ master, replicas, ranges: [{ first: 0, last: REDIS_SLOT_COUNT - 1 }] }];
}

/** By id, the nodes that lead or follow in every slot of the connection's table, or in some. */
function findHolders(session: Session, among: "every" | "some"): TopologyNode[] {
  const members = membersBySlot(session);
  return [...session.cluster.current().nodes.values()]
    .filter((node) => members[among](({ leader, followers }) => node === leader || followers.includes(node)))
    .sort(byId);
}

/** The leader and the followers of each slot of the connection's table. */
export function membersBySlot(session: Session): readonly SlotMembers[] {
  const topology = session.cluster.current();
  return (topology.assignments.get(session.access.table.id) ?? []).map((slot) => membersOf(topology, slot));
}

/** The node that leads most slots of the connection's table, if those are to lead together. */
export function masterOfTogether(session: Session): TopologyNode | undefined {
  const topology = session.cluster.current();
  const { id } = session.access.table;
  if (topology.tables.get(id)?.leaders !== "Together") return undefined;
  const counts = new Map<TopologyNode, number>();
  for (const assignment of topology.assignments.get(id) ?? []) {
    const { leader } = membersOf(topology, assignment);
    if (leader !== undefined) counts.set(leader, (counts.get(leader) ?? 0) + 1);
  }
  return counts.size === 0 ? undefined : mostOf(counts);
}

function byId(a: TopologyNode, b: TopologyNode): number {
  return a.id < b.id ? -1 : 1;
}

function shardsByLeader(session: Session): readonly ClusterShard[] {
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
    return { master, replicas: replicas.sort(byId), ranges: own };
  });
  const idle = [...topology.nodes.values()].filter(
    (node) => node.state !== "retired" && !ranges.has(node) && !followed.has(node),
  );
  return [...shards, ...idle.map((master) => ({ master, replicas: [], ranges: [] }))];
}

function membersOf({ nodes }: Topology, { replicas, leader }: SlotAssignment): SlotMembers {
  const found = replicas.map((replica) => nodes.get(replica.node));
  const followers = found.filter(
    (node, i): node is TopologyNode =>
      node !== undefined && node.state !== "retired" && i !== leader && !replicas[i]?.isLearner,
  );
  return { leader: found[leader], followers };
}

function addRange(ranges: Map<TopologyNode, SlotRange[]>, leader: TopologyNode, range: SlotRange): void {
  const own = ranges.getOrInsert(leader, []);
  const before = own.at(-1);
  if (before?.last === range.first - 1) before.last = range.last;
  else own.push({ ...range });
}

function mostOf(counts: ReadonlyMap<TopologyNode, number>): TopologyNode | undefined {
  return [...counts].reduce((most, one) => (one[1] > most[1] ? one : most))[0];
}
