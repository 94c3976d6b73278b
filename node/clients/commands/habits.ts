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
  ["lastsave", 1, ["fast", ...ANY_TIME], (session, _argv, reply) => reply.integer(session.node.lastSaveSeconds())],
  ["save", 1, ["admin", "nomulti"], save],
  ["bgsave", -1, ["admin"], saveInBackground],
  ["bgrewriteaof", 1, ["admin"], rewriteLog],
  ["wait", 3, ANY_TIME, wait],
  ["role", 1, ["fast", ...ANY_TIME], role],
  ["replicaof", 3, ["admin", "stale"], refuse(NO_REPLICAOF)],
  ["slaveof", 3, ["admin", "stale"], refuse(NO_REPLICAOF)],
]);
