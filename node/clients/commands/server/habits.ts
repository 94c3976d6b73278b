/**
 * The persistence and replication commands that clients routinely send to any Redis.
 * Each either gives a truthful answer or is refused with a reason.
 * Source: redis.io/docs/latest/commands, group server.
 */

import type { Argv } from "../../../base/argv.ts";
import { ERRORS } from "../../../resp/error-texts.ts";
import type { ReplyWriter } from "../../../resp/reply.ts";
import { readNames, replyTexts } from "../argument-texts.ts";
import { replyReplicaRole } from "../cluster/role.ts";
import type { Session } from "../session.ts";
import { ANY_TIME, defineSessionCommands, type Execute } from "../session-rows.ts";

/** ROLE. The reply is derived from the lines of INFO replication. */
function role(session: Session, _argv: Argv, reply: ReplyWriter): void {
  if (replyReplicaRole(session, reply)) return;
  const lines = Object.entries(session.node.infoLines("replication"));
  const offset = lines.find(([name]) => name === "master_repl_offset")?.[1];
  const followers = lines.flatMap(([name, line]) => {
    const found = /^ip=([^,]*),port=(\d+),.*?offset=(\d+)/.exec(String(line));
    return /^slave\d+$/.test(name) && found ? [found.slice(1)] : [];
  });
  reply.array(3);
  reply.bulkText("master");
  reply.integer(Number(offset ?? 0));
  reply.array(followers.length);
  for (const fields of followers) replyTexts(reply, fields);
}

/** REPLICAOF. A Standalone table's error avoids the words "cluster mode", because some clients use them to detect a cluster. */
function replicaOf(session: Session, argv: Argv, reply: ReplyWriter): void {
  if (!session.access.table.isStandalone) reply.error("ERR REPLICAOF not allowed in cluster mode.");
  else if (readNames(argv, 1).join(" ") === "no one") reply.ok();
  else reply.error("ERR REPLICAOF is not supported: copy the data of another server with 'pika import'");
}

function save(session: Session): ReturnType<Execute> {
  return session.node
    .save()
    .then((error) => (reply: ReplyWriter) => (error === undefined ? reply.ok() : reply.error(error)));
}

/** BGSAVE [SCHEDULE]. */
function saveInBackground(session: Session, argv: Argv, reply: ReplyWriter): void {
  const isValid = argv.count === 1 || (argv.count === 2 && argv.text(1).toLowerCase() === "schedule");
  const error = isValid ? session.node.saveInBackground() : ERRORS.syntax;
  if (error === undefined) reply.simple("Background saving started");
  else reply.error(error);
}

function rewriteLog(_session: Session, _argv: Argv, reply: ReplyWriter): void {
  reply.simple("There is no append only file: binlog segments are deleted automatically");
}

export const habitCommands = defineSessionCommands("server", [
  {
    name: "lastsave",
    arity: 1,
    flags: ["fast", ...ANY_TIME],
    execute: (session, _argv, reply) => reply.integer(session.node.lastSaveSeconds()),
    traits: ["inScripts", "monitored"],
    categories: ["admin"],
    docs: "1.0.0 | O(1) | When the database last took durable changes, seconds since 1970.",
  },
  {
    name: "save",
    arity: 1,
    flags: ["admin", "nomulti"],
    execute: save,
    docs: "1.0.0 | O(1) | Writes all changes into the database's files; what was acknowledged is in the binlog already.",
  },
  {
    name: "bgsave",
    arity: -1,
    flags: ["admin"],
    execute: saveInBackground,
    docs: "1.0.0 | O(1) | The same in the background: LASTSAVE tells a later second once it is done.",
  },
  {
    name: "bgrewriteaof",
    arity: 1,
    flags: ["admin"],
    execute: rewriteLog,
    docs: "1.0.0 | O(1) | Says that there is nothing to do.",
  },
  {
    name: "role",
    arity: 1,
    flags: ["fast", ...ANY_TIME],
    execute: role,
    traits: ["monitored"],
    categories: ["admin"],
    docs: "2.8.12 | O(1) | Answers master, how long the node's log is, and who follows it. After READONLY a follower answers slave.",
  },
  {
    name: "replicaof",
    arity: 3,
    flags: ["admin", "stale"],
    execute: replicaOf,
    docs: "5.0.0 | O(1) | Refused: replicas are made by the manager.",
  },
  {
    name: "slaveof",
    arity: 3,
    flags: ["admin", "stale"],
    execute: replicaOf,
    docs: "1.0.0 | O(1) | Refused: replicas are made by the manager.",
  },
]);
