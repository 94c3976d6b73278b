/**
 * Describes a table in Redis Cluster's terms: masters, each with its ranges of Redis slots and its replicas.
 *
 * Our nodes can lead some slots and follow in others. Clients, however, expect a node to be either a master or a replica of one
 * master. CLUSTER SLOTS, SHARDS, NODES and REPLICAS must agree, so they all use these rules:
 * - A node that leads any slot is shown only as a master.
 * - A node that only follows is shown as a replica of the node that it follows in the most slots.
 * - Learners, which have only part of the data, and retired nodes do not count as followers.
 *
 * A `Together` table shows a single master, even while its slots change leader one by one. It omits nodes that hold none of its
 * data. The reason is that clients add up DBSIZE, SCAN and KEYS over all masters, while each node answers for the whole table.
 *
 * The slots of a Range table are unrelated to Redis slots.
 * Such a table shows one master for all Redis slots, and that master forwards commands.
 */

import type { NodeId } from "../../../meta/ids.ts";
import { REDIS_SLOT_COUNT, redisSlotRange } from "../../../meta/slot.ts";
import type { SlotAssignment, Topology, TopologyNode } from "../../../meta/topology/topology.ts";
import type { Session } from "../session.ts";

/** Pads a node id from 32 to Redis's 40 hex digits, because clients check the length. */
export function nodeName(id: NodeId): string {
  return id.padEnd(40, "0");
}

/** A master with its replicas and Redis slots. `ranges` is empty for a node that holds none of the table's data. */
export interface ClusterShard {
  readonly master: TopologyNode;
  /** Sorted by node id. */
  readonly replicas: readonly TopologyNode[];
  /** Sorted, with adjacent ranges merged. */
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

/**
 * Returns the shards of the connection's table, ordered by first slot.
 * In a `Spread` table, nodes without any of its data come last.
 */
export function shardsOf(session: Session): readonly ClusterShard[] {
  const topology = session.cluster.current();
  const table = topology.tables.get(session.access.table.id);
  if (session.access.table.ranges !== undefined) return shardsOfRanges(session);
  const shards = shardsByLeader(session);
  if (table?.leaders !== "Together") return shards;
  const led = shards.filter(({ ranges }) => ranges.length > 0);
  const master = masterOfTogether(session);
  // A `Together` table normally shows one master. With `Redirect` routing, show all current leaders instead, because MOVED can
  // name any of them and clients must know that node.
  if (master === undefined || (table.clientRouting === "Redirect" && led.length > 1)) return led;
  const ranges = new Map<TopologyNode, SlotRange[]>();
  for (const range of led.flatMap((one) => one.ranges).sort((a, b) => a.first - b.first))
    addRange(ranges, master, range);
  const replicas = findHolders(session, "every").filter((node) => node !== master);
  return [{ master, replicas, ranges: ranges.get(master) ?? [] }];
}

/**
 * Returns the single Redis Cluster shard that a Range table shows, or none while no range has a leader. The master is the leader
 * of one of the slots. All nodes pick the same master if they see the same leaders.
 * Replicas are listed so that a client has other nodes to ask if the master dies.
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

/** Returns the nodes that lead or follow in `every` slot, or in `some` slot, of the connection's table. Sorted by id. */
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

/** Returns the node that leads the most slots of the connection's table. Returns undefined unless the table is `Together`. */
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
