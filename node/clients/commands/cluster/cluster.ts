/**
 * CLUSTER and related commands, for Redis Cluster clients. They describe the connection's table from the topology.
 * - Each slot of the table is one contiguous range of Redis slots, and together they cover all 16,384.
 *   A Range table shows one master for all Redis slots (cluster-shards.ts).
 * - Subcommands that would change the cluster are refused. Only the manager changes it.
 * - A Standalone table refuses these commands, like a Redis without cluster support.
 *   Our tools use PKCLUSTER, which still works there.
 *
 * Source: redis.io/docs/latest/commands, group cluster, which also describes the line format of CLUSTER NODES.
 */

import { createHash } from "node:crypto";
import type { Argv } from "../../../base/argv.ts";
import type { LaterReply } from "../../../commands/table/command.ts";
import { INSPECT } from "../../../commands/table/key-access.ts";
import { oneKey } from "../../../commands/table/keys.ts";
import { REDIS_SLOT_COUNT, redisSlotOf, slotOf } from "../../../meta/slot.ts";
import type { ClientAddress } from "../../../meta/topology/external-access.ts";
import type { TopologyNode } from "../../../meta/topology/topology.ts";
import { ERRORS } from "../../../resp/error-texts.ts";
import type { ReplyWriter } from "../../../resp/reply.ts";
import { answerHelp, summarize } from "../help-reply.ts";
import type { Session } from "../session.ts";
import {
  ANY_TIME,
  answerEmpty,
  answerOk,
  defineSessionCommands,
  type Execute,
  refuse,
  type SessionCommands,
  type SessionRow,
} from "../session-rows.ts";
import { addressFor } from "./announced-addresses.ts";
import { type ClusterShard, membersBySlot, nodeName, shardsOf } from "./cluster-shards.ts";

function replySlotsNode(reply: ReplyWriter, node: TopologyNode, { host, port }: ClientAddress): void {
  reply.array(4);
  reply.bulkText(host);
  reply.integer(port);
  reply.bulkText(nodeName(node.id));
  reply.array(0);
}

function slots(session: Session, _argv: Argv, reply: ReplyWriter): void {
  const ranges = shardsOf(session)
    .flatMap((shard) => shard.ranges.map((range) => ({ ...shard, ...range })))
    .sort((a, b) => a.first - b.first);
  reply.array(ranges.length);
  for (const { first, last, master, replicas } of ranges) {
    reply.array(3 + replicas.length);
    reply.integer(first);
    reply.integer(last);
    for (const node of [master, ...replicas]) replySlotsNode(reply, node, addressFor(session, node));
  }
}

/**
 * PKCLUSTER RANGES. Lists the ranges in key order, each with its first key, slot, leader and followers.
 * A slot without a leader lists no nodes. Unlike CLUSTER SLOTS, this shows each range's actual leader.
 */
function keyRanges(session: Session, _argv: Argv, reply: ReplyWriter): void {
  const all = session.access.table.ranges?.all ?? [];
  const members = all.length > 0 ? membersBySlot(session) : [];
  reply.array(all.length);
  for (const { slot, firstKey } of all) {
    const { leader, followers = [] } = members[slot] ?? {};
    const nodes = leader === undefined ? [] : [leader, ...followers];
    reply.array(2 + nodes.length);
    reply.bulk(firstKey);
    reply.integer(slot);
    for (const node of nodes) replySlotsNode(reply, node, addressFor(session, node));
  }
}

/**
 * PKCLUSTER KEYRANGE key. Replies with the number of the key's slot.
 * The range's bounds are not shown, because they may be keys that this user must not see.
 */
function keyRange(session: Session, argv: Argv, reply: ReplyWriter): void {
  reply.integer(slotOf(argv.buf, argv.start(2), argv.end(2), session.access.table));
}

function replyShardNode(
  reply: ReplyWriter,
  node: Pick<TopologyNode, "id"> & ClientAddress,
  role: "master" | "replica",
): void {
  reply.map(7);
  const texts = { id: nodeName(node.id), ip: node.host, endpoint: node.host };
  for (const [field, value] of Object.entries(texts)) {
    reply.bulkText(field);
    reply.bulkText(value);
  }
  reply.bulkText("port");
  reply.integer(node.port);
  reply.bulkText("role");
  reply.bulkText(role);
  reply.bulkText("replication-offset");
  reply.integer(0);
  reply.bulkText("health");
  reply.bulkText("online");
}

function shards(session: Session, _argv: Argv, reply: ReplyWriter): void {
  const all = shardsOf(session);
  const announced = (node: TopologyNode) => ({ id: node.id, ...addressFor(session, node) });
  reply.array(all.length);
  for (const { master, replicas, ranges } of all) {
    reply.map(2);
    reply.bulkText("slots");
    reply.array(2 * ranges.length);
    for (const { first, last } of ranges) {
      reply.integer(first);
      reply.integer(last);
    }
    reply.bulkText("nodes");
    reply.array(1 + replicas.length);
    replyShardNode(reply, announced(master), "master");
    for (const replica of replicas) replyShardNode(reply, announced(replica), "replica");
  }
}

/** The lines of CLUSTER NODES, by node. */
function linesOf(session: Session): ReadonlyMap<TopologyNode, string> {
  const { epoch, nodes: members } = session.cluster.current();
  const lines = new Map<TopologyNode, string>();
  const add = (node: TopologyNode, shard: ClusterShard) => {
    const isMaster = node === shard.master;
    const kind = isMaster ? "master" : shard.replicas.includes(node) ? "slave" : "slave,nofailover";
    const flags = node.id === session.cluster.self ? `myself,${kind}` : kind;
    const { host, port } = addressFor(session, node);
    const address = `${host}:${port}@${node.peerPort}`;
    const ranges = shard.ranges.map(({ first, last }) => (first === last ? `${first}` : `${first}-${last}`));
    const name = isMaster ? "-" : nodeName(shard.master.id);
    const fields = [nodeName(node.id), address, flags, name, 0, 0, epoch, "connected", ...(isMaster ? ranges : [])];
    lines.set(node, fields.join(" "));
  };
  const all = shardsOf(session);
  for (const shard of all) for (const node of [shard.master, ...shard.replicas]) add(node, shard);
  // Clients expect CLUSTER NODES to list the node that they are connected to.
  // If this node is in no shard, it only forwards commands, so list it as a replica of the first shard.
  const self = members.get(session.cluster.self);
  if (self !== undefined && self.state !== "retired" && !lines.has(self)) {
    add(self, all[0] ?? { master: self, replicas: [], ranges: [] });
  }
  return lines;
}

function nodes(session: Session, _argv: Argv, reply: ReplyWriter): void {
  const lines = linesOf(session);
  const shown = [...session.cluster.current().nodes.values()].flatMap((node) => lines.get(node) ?? []);
  reply.verbatim("txt", `${shown.join("\n")}\n`);
}

/** Returns the shard of the node that argument 2 names. For an unknown node, writes an error reply and returns undefined. */
function readShard(session: Session, argv: Argv, reply: ReplyWriter): ClusterShard | undefined {
  const name = argv.text(2).toLowerCase();
  const isNamed = ({ id }: TopologyNode) => nodeName(id) === name;
  const shard = shardsOf(session).find(({ master, replicas }) => [master, ...replicas].some(isNamed));
  if (shard === undefined) reply.error(`ERR Unknown node ${argv.text(2)}`);
  return shard;
}

/** CLUSTER REPLICAS and SLAVES: the lines of a master's replicas. */
function replicas(session: Session, argv: Argv, reply: ReplyWriter): void {
  const shard = readShard(session, argv, reply);
  if (shard === undefined) return;
  if (nodeName(shard.master.id) !== argv.text(2).toLowerCase()) {
    reply.error("ERR The specified node is not a master");
    return;
  }
  const lines = linesOf(session);
  reply.array(shard.replicas.length);
  for (const node of shard.replicas) reply.bulkText(lines.get(node) ?? "");
}

function countFailureReports(session: Session, argv: Argv, reply: ReplyWriter): void {
  if (readShard(session, argv, reply) !== undefined) reply.integer(0);
}

function info(session: Session, _argv: Argv, reply: ReplyWriter): void {
  const { epoch, tables } = session.cluster.current();
  const all = shardsOf(session);
  const covered = all.flatMap(({ ranges }) => ranges).reduce((sum, { first, last }) => sum + last - first + 1, 0);
  const members = membersBySlot(session);
  const hasLeaderlessRange =
    session.access.table.ranges !== undefined && members.some(({ leader }) => leader === undefined);
  const isIsolated = session.cluster.isDown(session.cluster.self);
  const followerCounts = members.length === 0 ? [0] : members.map(({ followers }) => followers.length);
  const wantedFollowers = (tables.get(session.access.table.id)?.replicas ?? 1) - 1;
  const fields = {
    cluster_enabled: 1,
    cluster_state: covered === REDIS_SLOT_COUNT && !hasLeaderlessRange && !isIsolated ? "ok" : "fail",
    cluster_slots_assigned: REDIS_SLOT_COUNT,
    cluster_slots_ok: covered,
    cluster_slots_pfail: 0,
    cluster_slots_fail: REDIS_SLOT_COUNT - covered,
    cluster_known_nodes: linesOf(session).size,
    cluster_size: all.filter(({ ranges }) => ranges.length > 0).length,
    cluster_current_epoch: epoch,
    cluster_my_epoch: epoch,
    cluster_stats_messages_sent: 0,
    cluster_stats_messages_received: 0,
    total_cluster_links_buffer_limit_exceeded: 0,
    // CLUSTER SLOTS hides the followers that lead other slots. An import needs their number for WAIT.
    pika_followers: Math.min(...followerCounts),
    // A moving slot has one follower too many for a while, which the other slots will never have.
    pika_most_followers: Math.min(Math.max(...followerCounts), wantedFollowers),
    pika_durable_writes: Number(hasDurableWrites(session)),
  };
  const text = Object.entries(fields).map(([name, value]) => `${name}:${value}\r\n`);
  reply.verbatim("txt", text.join(""));
}

/** Whether the table's mode in effect is synchronous or consistent. A table that is only becoming so may have unsynced writes. */
function hasDurableWrites({ cluster, access }: Session): boolean {
  const { tables, assignments } = cluster.current();
  const { id } = access.table;
  return tables.get(id)?.synchrony === "on" || (assignments.get(id)?.[0]?.consensus ?? "joining") !== "joining";
}

/** CLUSTER COUNTKEYSINSLOT slot. Counts only keys that this node leads. */
function countKeysInSlot(session: Session, argv: Argv, reply: ReplyWriter): void | Promise<LaterReply> {
  const slot = readWhole(argv, 2);
  if (slot === undefined || slot < 0 || slot >= REDIS_SLOT_COUNT) {
    reply.error(slot === undefined ? ERRORS.notInteger : "ERR Invalid slot");
    return;
  }
  const { slots: slotCount, ranges } = session.access.table;
  const count = slotCount === REDIS_SLOT_COUNT && ranges === undefined ? session.cluster.countRecords(slot) : undefined;
  if (count !== undefined) return reply.integer(count);
  // Listing the keys waits for a leader that is still replaying its log, whose count would be too low.
  const found = findKeysInSlot(session, slot, Number.MAX_SAFE_INTEGER);
  return found.then((keys) => (later) => later.integer(keys.length));
}

/** GETKEYSINSLOT slot count. */
function getKeysInSlot(session: Session, argv: Argv, reply: ReplyWriter): void | Promise<LaterReply> {
  const slot = readWhole(argv, 2);
  const limit = readWhole(argv, 3);
  if (slot === undefined || limit === undefined) {
    reply.error(ERRORS.notInteger);
    return;
  }
  if (slot < 0 || slot >= REDIS_SLOT_COUNT || limit < 0) {
    reply.error("ERR Invalid slot or number of keys");
    return;
  }
  return findKeysInSlot(session, slot, limit).then((keys) => (later) => {
    later.array(keys.length);
    for (const key of keys) later.bulk(key);
  });
}

/**
 * Returns up to `limit` keys of a Redis hash slot.
 * In a Range table, only the node that CLUSTER SLOTS shows as the master returns keys.
 */
function findKeysInSlot(session: Session, redisSlot: number, limit: number): Promise<readonly Buffer[]> {
  const { cluster, access } = session;
  const isElsewhere = access.table.ranges !== undefined && shardsOf(session)[0]?.master.id !== cluster.self;
  return isElsewhere ? Promise.resolve([]) : cluster.keysInRedisSlot(redisSlot, limit);
}

function readWhole(argv: Argv, index: number): number | undefined {
  const text = argv.text(index);
  return /^-?\d{1,15}$/.test(text) ? Number(text) : undefined;
}

const REFUSED = "ERR CLUSTER commands cannot change this cluster: edit its manifest instead";

function keySlot(_session: Session, argv: Argv, reply: ReplyWriter): void {
  reply.integer(redisSlotOf(argv.buf, argv.start(2), argv.end(2)));
}

function setReadOnly(isOn: boolean): Execute {
  return (session, _argv, reply) => {
    session.isReadOnly = isOn;
    reply.ok();
  };
}

function myId(session: Session, _argv: Argv, reply: ReplyWriter): void {
  reply.bulkText(nodeName(session.cluster.self));
}

/**
 * CLUSTER MYSHARDID. A `Together` or Range table has a single shard, whose id stays the same after a failover.
 * In other tables, the id is derived from the shard's current master.
 */
function myShardId(session: Session, _argv: Argv, reply: ReplyWriter): void {
  const { self } = session.cluster;
  const { clusterId, tables } = session.cluster.current();
  const { id, ranges } = session.access.table;
  const all = shardsOf(session);
  const own = all.find(({ master, replicas }) => [master, ...replicas].some((node) => node.id === self)) ?? all[0];
  const master = tables.get(id)?.leaders === "Together" || ranges !== undefined ? "" : (own?.master.id ?? self);
  reply.bulkText(createHash("sha1").update(`${clusterId} ${id} ${master}`).digest("hex"));
}

const NO_CLUSTER = "ERR This instance has cluster support disabled";

function defineClusterCommands(rows: readonly SessionRow[]): SessionCommands {
  const unlessStandalone =
    (execute: Execute): Execute =>
    (session, argv, reply) =>
      session.access.table.isStandalone ? reply.error(NO_CLUSTER) : execute(session, argv, reply);
  return defineSessionCommands(
    "cluster",
    rows.map((row) => ({ ...row, execute: unlessStandalone(row.execute) })),
  );
}

/** The subcommands that HELP lists. */
const subcommands = defineClusterCommands([
  {
    name: "cluster|info",
    arity: 2,
    flags: ANY_TIME,
    execute: info,
    traits: ["inScriptsWithTable"],
    docs: "3.0.0 | O(N) for N slots | The state of the table's slots.",
  },
  {
    name: "cluster|myid",
    arity: 2,
    flags: ANY_TIME,
    execute: myId,
    traits: ["inScriptsWithTable"],
    docs: "3.0.0 | O(N) for N slots | The node's name.",
  },
  {
    name: "cluster|myshardid",
    arity: 2,
    flags: ANY_TIME,
    execute: myShardId,
    traits: ["inScriptsWithTable"],
    docs: "7.2.0 | O(N) for N slots | The id of the node's shard.",
  },
  {
    name: "cluster|keyslot",
    arity: 3,
    flags: ANY_TIME,
    execute: keySlot,
    traits: ["inScriptsWithTable"],
    docs: "3.0.0 | O(N) for N slots | The Redis slot of a key.",
  },
  {
    name: "cluster|slots",
    arity: 2,
    flags: ANY_TIME,
    execute: slots,
    traits: ["inScriptsWithTable"],
    docs: "3.0.0 | O(N) for N slots | Ranges of Redis slots and who serves them.",
  },
  {
    name: "cluster|shards",
    arity: 2,
    flags: ANY_TIME,
    execute: shards,
    traits: ["inScriptsWithTable"],
    docs: "3.0.0 | O(N) for N slots | The nodes and the ranges that they lead.",
  },
  {
    name: "cluster|nodes",
    arity: 2,
    flags: ANY_TIME,
    execute: nodes,
    traits: ["inScriptsWithTable"],
    docs: "3.0.0 | O(N) for N slots | The nodes, a line each.",
  },
  {
    name: "cluster|replicas",
    arity: 3,
    flags: ANY_TIME,
    execute: replicas,
    traits: ["inScriptsWithTable"],
    categories: ["admin"],
    docs: "3.0.0 | O(N) for N slots | The replicas of a master, a line of CLUSTER NODES each.",
  },
  {
    name: "cluster|slaves",
    arity: 3,
    flags: ANY_TIME,
    execute: replicas,
    traits: ["inScriptsWithTable"],
    categories: ["admin"],
    docs: "3.0.0 | O(N) for N slots | The replicas of a master, a line of CLUSTER NODES each.",
  },
  {
    name: "cluster|count-failure-reports",
    arity: 3,
    flags: ANY_TIME,
    execute: countFailureReports,
    traits: ["inScriptsWithTable"],
    categories: ["admin"],
    docs: "3.0.0 | O(N) for N slots | Always 0: the managers watch the nodes.",
  },
  {
    name: "cluster|countkeysinslot",
    arity: 3,
    flags: ANY_TIME,
    execute: countKeysInSlot,
    traits: ["inScriptsWithTable", "usesData"],
    docs: "3.0.0 | O(N) for N slots | Counts the keys of a Redis slot that this node leads.",
  },
  {
    name: "cluster|getkeysinslot",
    arity: 4,
    flags: ANY_TIME,
    execute: getKeysInSlot,
    traits: ["inScriptsWithTable", "usesData"],
    docs: "3.0.0 | O(N) for N slots | Keys of a Redis slot that this node leads.",
  },
  {
    name: "cluster|links",
    arity: 2,
    flags: ANY_TIME,
    execute: answerEmpty,
    traits: ["inScriptsWithTable"],
    docs: "3.0.0 | O(N) for N slots | Always empty: peer links are in /metrics.",
  },
]);

const ownSubcommands = defineSessionCommands("cluster", [
  ...Object.entries({ info, myid: myId, nodes, slots }).map(
    ([name, execute]): SessionRow => ({
      name: `pkcluster|${name}`,
      arity: 2,
      flags: ANY_TIME,
      execute,
      docs: `1.0.0 | O(N) for N slots | Pika's: CLUSTER ${name.toUpperCase()}, also in a Standalone table.`,
    }),
  ),
  {
    name: "pkcluster|ranges",
    arity: 2,
    flags: ANY_TIME,
    execute: keyRanges,
    traits: ["showsAnyKey"],
    docs: "1.0.0 | O(N) for N slots | Pika's: the ranges of a Range table, each with its first key, slot and nodes.",
  },
  {
    name: "pkcluster|keyrange",
    arity: 3,
    flags: ANY_TIME,
    keys: oneKey(INSPECT, 2),
    execute: keyRange,
    traits: ["inScriptsWithTable"],
    docs: "1.0.0 | O(log N) for N slots | Pika's: the number of the table's slot that holds a key.",
  },
]);

/** Returns the row of a subcommand that is refused because it would change the cluster. */
function refusedRow(name: string, arity: number, traits: SessionRow["traits"] = ["inScriptsWithTable"]): SessionRow {
  const docs = "3.0.0 | O(N) for N slots | Refused: the manager does this.";
  return {
    name: `cluster|${name}`,
    arity,
    flags: ANY_TIME,
    execute: refuse(REFUSED),
    traits,
    categories: ["admin"],
    docs,
  };
}

export const clusterCommands = [
  ...subcommands,
  ...ownSubcommands,
  ...defineSessionCommands("cluster", [
    {
      name: "pkcluster|help",
      arity: 2,
      flags: ANY_TIME,
      execute: answerHelp("PKCLUSTER", summarize(ownSubcommands)),
      traits: ["inScripts"],
      docs: "1.0.0 | O(1) | Lists the subcommands.",
    },
  ]),
  ...defineClusterCommands([
    refusedRow("addslots", -3),
    refusedRow("addslotsrange", -4),
    refusedRow("delslots", -3),
    refusedRow("delslotsrange", -4),
    refusedRow("failover", -2),
    refusedRow("flushslots", 2),
    refusedRow("forget", 3),
    refusedRow("meet", -4),
    refusedRow("replicate", 3),
    refusedRow("reset", -2, []),
    refusedRow("saveconfig", 2),
    refusedRow("set-config-epoch", 3),
    refusedRow("setslot", -4),
    refusedRow("bumpepoch", 2),
    {
      name: "cluster|help",
      arity: 2,
      flags: ANY_TIME,
      execute: answerHelp("CLUSTER", summarize(subcommands)),
      traits: ["inScriptsWithTable"],
      docs: "3.0.0 | O(N) for N slots | Lists the subcommands.",
    },
    {
      name: "readonly",
      arity: 1,
      flags: ["fast", ...ANY_TIME],
      execute: setReadOnly(true),
      traits: ["inScriptsWithTable"],
      categories: ["connection"],
      docs: "3.0.0 | O(1) | Lets a follower answer the connection's reads, in a table whose slots lead together.",
    },
    {
      name: "readwrite",
      arity: 1,
      flags: ["fast", ...ANY_TIME],
      execute: setReadOnly(false),
      traits: ["inScriptsWithTable"],
      categories: ["connection"],
      docs: "3.0.0 | O(1) | Ends READONLY.",
    },
    {
      name: "asking",
      arity: 1,
      flags: ["fast", ...ANY_TIME],
      execute: answerOk,
      traits: ["inScriptsWithTable"],
      categories: ["connection"],
      docs: "3.0.0 | O(1) | Answers OK: no slot is ever half moved for clients.",
    },
  ]),
];
