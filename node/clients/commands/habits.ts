/**
 * What clients ask any Redis for out of habit: saving and replication. It is answered truly, or refused with a
 * reason. Source: redis.io/docs/latest/commands, group server.
 */

import type { Argv } from "../../base/argv.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { replyTexts } from "./argument-texts.ts";
import { replyReplicaRole } from "./cluster-role.ts";
import type { Session } from "./session.ts";
import { ANY_TIME, defineSessionCommands, type Execute, refuse } from "./session-rows.ts";

function wait(session: Session, argv: Argv, reply: ReplyWriter): ReturnType<Execute> {
  if (!/^-?\d{1,9}$/.test(argv.text(1)) || !/^-?\d{1,15}$/.test(argv.text(2))) {
    reply.error(ERRORS.notInteger);
    return;
  }
  const timeoutMs = Number(argv.text(2));
  if (timeoutMs < 0) {
    reply.error(ERRORS.timeoutNegative);
    return;
  }
  const count = session.transaction.isExecuting ? 0 : Number(argv.text(1));
  return session.node.waitReplicas(count, timeoutMs).then((found) => (later: ReplyWriter) => later.integer(found));
}

/** What INFO replication tells, as ROLE has it. */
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

const NO_REPLICAOF = "ERR REPLICAOF not allowed in cluster mode.";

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
    name: "wait",
    arity: 3,
    flags: ANY_TIME,
    execute: wait,
    traits: ["waits"],
    categories: ["connection"],
    docs: "3.0.0 | O(1) | Waits until followers have the connection's writes.",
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
    execute: refuse(NO_REPLICAOF),
    docs: "5.0.0 | O(1) | Refused: replicas are made by the manager.",
  },
  {
    name: "slaveof",
    arity: 3,
    flags: ["admin", "stale"],
    execute: refuse(NO_REPLICAOF),
    docs: "1.0.0 | O(1) | Refused: replicas are made by the manager.",
  },
]);
