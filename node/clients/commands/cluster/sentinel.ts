/**
 * The SENTINEL command, for applications that find their Redis through Sentinel (docs/develop/standalone.md). Every node acts as
 * a Sentinel. Each Standalone table appears as a master with the table's name.
 * Subcommands that would change anything are refused,
 * because the managers decide failovers. Source: redis.io/docs/latest/operate/oss_and_stack/management/sentinel.
 */

import type { Argv } from "../../../base/argv.ts";
import { unknownCommandText } from "../../../resp/error-texts.ts";
import type { ReplyWriter } from "../../../resp/reply.ts";
import { readTexts, replyTexts } from "../argument-texts.ts";
import { answerHelp, summarize } from "../help-reply.ts";
import type { Session } from "../session.ts";
import { ANY_TIME, defineSessionCommands, type Execute, refuse, type SessionCommands } from "../session-rows.ts";
import { addressFor } from "./announced-addresses.ts";
import { nodeName } from "./cluster-shards.ts";
import type { Instance, Master } from "./sentinel-port.ts";

const NO_MASTER = "ERR No such master with that name";
const REFUSED = "ERR SENTINEL commands cannot change this cluster: edit its manifest instead";
/** The value of `down-after-milliseconds` in a cluster without failover. */
const DEFAULT_DOWN_AFTER_MS = 30_000;
const FAILOVER_TIMEOUT_MS = 180_000;

type Fields = Readonly<Record<string, string | number>>;
type Role = "master" | "slave" | "sentinel";

function replyFields(reply: ReplyWriter, fields: Fields): void {
  const entries = Object.entries(fields);
  reply.map(entries.length);
  for (const [name, value] of entries) {
    reply.bulkText(name);
    reply.bulkText(String(value));
  }
}

function replyList(reply: ReplyWriter, list: readonly Fields[]): void {
  reply.array(list.length);
  for (const fields of list) replyFields(reply, fields);
}

/** Returns the fields that all roles share. The times are not measured, but clients parse them, so they are reported as 0. */
function describeInstance(session: Session, { node, isDown }: Instance, role: Role): Fields {
  const { host, port } = addressFor(session, node);
  return {
    name: role === "slave" ? `${host}:${port}` : nodeName(node.id),
    ip: host,
    port,
    runid: nodeName(node.id),
    flags: isDown ? `s_down,${role},disconnected` : role,
    "link-pending-commands": 0,
    "link-refcount": 1,
    "last-ping-sent": 0,
    "last-ok-ping-reply": 0,
    "last-ping-reply": 0,
    ...(isDown && { "s-down-time": 0 }),
    "down-after-milliseconds": session.cluster.current().leases?.detectionMs ?? DEFAULT_DOWN_AFTER_MS,
    ...(role !== "sentinel" && { "info-refresh": 0, "role-reported": role, "role-reported-time": 0 }),
  };
}

function quorumOf(others: readonly Instance[]): number {
  return Math.floor((others.length + 1) / 2) + 1;
}

function describeMaster(session: Session, master: Master): Fields {
  const others = session.node.sentinel.otherSentinels();
  return {
    ...describeInstance(session, master, "master"),
    name: master.name,
    "config-epoch": master.term,
    "num-slaves": master.replicas.length,
    "num-other-sentinels": others.length,
    quorum: quorumOf(others),
    "failover-timeout": FAILOVER_TIMEOUT_MS,
    "parallel-syncs": 1,
  };
}

function describeReplica(session: Session, replica: Instance, master: Master): Fields {
  const { host, port } = addressFor(session, master.node);
  return {
    ...describeInstance(session, replica, "slave"),
    "master-link-down-time": 0,
    "master-link-status": replica.isDown || master.isDown ? "err" : "ok",
    "master-host": host,
    "master-port": port,
    "slave-priority": 100,
    "slave-repl-offset": 0,
    "replica-announced": 1,
  };
}

/** Makes a subcommand whose argument is the name of a master. */
function aboutMaster(answer: (session: Session, master: Master, reply: ReplyWriter) => void): Execute {
  return (session, argv, reply) => {
    const master = session.node.sentinel.find(argv.text(2));
    if (master === undefined) reply.error(NO_MASTER);
    else answer(session, master, reply);
  };
}

function getMasterAddress(session: Session, argv: Argv, reply: ReplyWriter): void {
  const node = session.node.sentinel.find(argv.text(2))?.node;
  const address = node && addressFor(session, node);
  if (address === undefined) reply.nilArray();
  else replyTexts(reply, [address.host, String(address.port)]);
}

function listMasters(session: Session, _argv: Argv, reply: ReplyWriter): void {
  const masters = session.node.sentinel.masters().map((master) => describeMaster(session, master));
  replyList(reply, masters);
}

const listReplicas = aboutMaster((session, master, reply) => {
  const replicas = master.replicas.map((replica) => describeReplica(session, replica, master));
  replyList(reply, replicas);
});

const listSentinels = aboutMaster((session, _master, reply) => {
  const sentinels = session.node.sentinel.otherSentinels().map((other) => ({
    ...describeInstance(session, other, "sentinel"),
    "last-hello-message": 0,
    "voted-leader": "?",
    "voted-leader-epoch": 0,
  }));
  replyList(reply, sentinels);
});

const checkQuorum = aboutMaster((session, _master, reply) => {
  const others = session.node.sentinel.otherSentinels();
  const usableCount = 1 + others.filter(({ isDown }) => !isDown).length;
  if (usableCount >= quorumOf(others)) {
    reply.simple(`OK ${usableCount} usable Sentinels. Quorum and failover authorization can be reached`);
  } else reply.error(`NOQUORUM ${usableCount} usable Sentinels. This node reaches no majority of the nodes`);
});

/**
 * Wraps a subcommand so that it replies "unknown command", as a plain Redis does,
 * if the connection can enter no Standalone table.
 */
function ifAvailable(execute: Execute): Execute {
  return (session, argv, reply) =>
    session.node.sentinel.isAvailable
      ? execute(session, argv, reply)
      : reply.error(unknownCommandText(argv.text(0), readTexts(argv, 1)));
}

type Subcommand = readonly [name: string, arity: number, execute: Execute, summary: string];

/**
 * Defines SENTINEL subcommands. As in Redis, they are in the ACL category `admin`, so `-@dangerous` denies them along with INFO.
 * That matters for StackExchange.Redis: if SENTINEL MASTERS succeeds but INFO is denied, it mistakes the node for a Sentinel.
 */
function define(subcommands: readonly Subcommand[]): SessionCommands {
  return defineSessionCommands(
    "server",
    subcommands.map(([name, arity, execute, summary]) => ({
      name: `sentinel|${name}`,
      arity,
      flags: ANY_TIME,
      execute: ifAvailable(execute),
      categories: ["admin"],
      docs: `2.8.4 | O(N) for N nodes | ${summary}`,
    })),
  );
}

const questions = define([
  ["get-master-addr-by-name", 3, getMasterAddress, "The host and port of a Standalone table's master."],
  [
    "master",
    3,
    aboutMaster((session, master, reply) => replyFields(reply, describeMaster(session, master))),
    "Describes a Standalone table's master.",
  ],
  ["masters", 2, listMasters, "Describes the masters of the Standalone tables that the connection could enter."],
  ["replicas", 3, listReplicas, "Describes the followers of a Standalone table's master."],
  ["slaves", 3, listReplicas, "The same as SENTINEL REPLICAS."],
  ["sentinels", 3, listSentinels, "Describes the other nodes."],
  ["myid", 2, (session, _argv, reply) => reply.bulkText(nodeName(session.cluster.self)), "The node's name."],
  ["ckquorum", 3, checkQuorum, "Checks that this node reaches a majority of the nodes."],
]);

const NAMED = ["get-master-addr-by-name", "master", "replicas", "slaves", "sentinels", "ckquorum"];
const help = answerHelp("SENTINEL", summarize(questions, Object.fromEntries(NAMED.map((name) => [name, "<table>"]))));
const BY_MANAGER = "Refused: the manager does this.";

export const sentinelCommands = [
  ...questions,
  ...define([
    ["failover", 3, refuse(REFUSED), BY_MANAGER],
    ["monitor", 6, refuse(REFUSED), BY_MANAGER],
    ["remove", 3, refuse(REFUSED), BY_MANAGER],
    ["reset", 3, refuse(REFUSED), BY_MANAGER],
    ["set", -5, refuse(REFUSED), BY_MANAGER],
    ["help", 2, help, "Lists the subcommands."],
  ]),
];
