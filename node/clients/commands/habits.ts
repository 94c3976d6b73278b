/**
 * What clients ask any Redis for out of habit: saving, replication and scripts. It is answered truly, or refused with a
 * reason. Source: redis.io/docs/latest/commands, group server.
 */

import type { Argv } from "../../base/argv.ts";
import type { SessionCommand } from "../../commands/command.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { define, type Execute, refuse } from "./server-command.ts";
import type { Session } from "./session.ts";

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
  for (const fields of followers) {
    reply.array(fields.length);
    for (const field of fields) reply.bulkText(field);
  }
}

const ok: Execute = (_session, _argv, reply) => reply.ok();

const NO_REPLICAOF =
  "ERR REPLICAOF is not how replicas are made here: set the table's replicas (spec.replicas of its PikaTable)";
const NO_DATABASES = "ERR there are no numbered databases: tables are isolated from each other";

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

const saveCommands: readonly SessionCommand<Session>[] = [
  define({
    name: "lastsave",
    arity: 1,
    flags: ["fast", "loading", "stale"],
    summary: "When the database last took durable changes, seconds since 1970.",
    execute: (session, _argv, reply) => reply.integer(session.node.lastSaveSeconds()),
  }),
  define({
    name: "save",
    arity: 1,
    flags: ["admin", "nomulti"],
    summary: "Writes all changes into the database's files; what was acknowledged is in the binlog already.",
    execute: save,
  }),
  define({
    name: "bgsave",
    arity: -1,
    flags: ["admin"],
    summary: "The same in the background: LASTSAVE tells a later second once it is done.",
    execute: saveInBackground,
  }),
  define({
    name: "bgrewriteaof",
    arity: 1,
    flags: ["admin"],
    summary: "Says that there is nothing to do.",
    execute: (_session, _argv, reply) =>
      reply.simple("There is no append only file: binlog segments are deleted by themselves"),
  }),
];

export const habitCommands: readonly SessionCommand<Session>[] = [
  ...saveCommands,
  define({
    name: "function|flush",
    arity: -2,
    since: "7.0.0",
    summary: "Answers OK: there are no functions.",
    execute: ok,
  }),
  define({
    name: "script|flush",
    arity: -2,
    since: "2.6.0",
    summary: "Answers OK: there are no scripts.",
    execute: ok,
  }),
  define({
    name: "wait",
    arity: 3,
    since: "3.0.0",
    summary: "Waits until followers have the connection's writes.",
    execute: wait,
  }),
  define({
    name: "role",
    arity: 1,
    flags: ["fast", "loading", "stale"],
    since: "2.8.12",
    summary: "Answers master, how long the node's log is, and who follows it: every node answers for all slots.",
    execute: role,
  }),
  define({
    name: "replicaof",
    arity: 3,
    flags: ["admin", "stale"],
    since: "5.0.0",
    summary: "Refused: replicas are made by the manager.",
    execute: refuse(NO_REPLICAOF),
  }),
  define({
    name: "slaveof",
    arity: 3,
    flags: ["admin", "stale"],
    summary: "Refused: replicas are made by the manager.",
    execute: refuse(NO_REPLICAOF),
  }),
  define({
    name: "swapdb",
    arity: 3,
    flags: ["fast"],
    since: "4.0.0",
    summary: "Refused: there are no numbered databases.",
    execute: refuse(NO_DATABASES),
  }),
  define({
    name: "move",
    arity: 3,
    flags: ["fast"],
    summary: "Refused: there are no numbered databases.",
    execute: refuse(NO_DATABASES),
  }),
];
