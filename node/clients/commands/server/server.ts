/**
 * Commands about the node: INFO, CONFIG, TIME, SLOWLOG, SHUTDOWN. COMMAND is in command-table.ts, DEBUG is in debug.ts, and SAVE,
 * ROLE and REPLICAOF are in habits.ts.
 * Source: redis.io/docs/latest/commands, group server.
 */

import type { Argv } from "../../../base/argv.ts";
import { EVENTS_PARAMETER, showEventClasses } from "../../../meta/event-classes.ts";
import { ERRORS, wrongSubcommandText } from "../../../resp/error-texts.ts";
import type { ReplyWriter } from "../../../resp/reply.ts";
import { quotaParameter } from "../../admin/quota-info.ts";
import { readNames, readTexts } from "../argument-texts.ts";
import { answerHelp } from "../help-reply.ts";
import type { Session } from "../session.ts";
import { ANY_TIME, defineSessionCommands, type Execute, refuse } from "../session-rows.ts";
import { findEventClasses } from "./table-parameters.ts";

function info(session: Session, argv: Argv): ReturnType<Execute> {
  const sections = readNames(argv, 1);
  return session.node.info(sections).then((text) => (reply: ReplyWriter) => reply.verbatim("txt", text));
}

function configGet(session: Session, argv: Argv, reply: ReplyWriter): void {
  const found = session.config.get(readTexts(argv, 2));
  reply.map(found.size);
  for (const [name, value] of found) {
    const shown = quotaParameter(session.access.table.limits, name) ?? value;
    reply.bulkText(name);
    reply.bulkText(name === EVENTS_PARAMETER ? showEventClasses(session.pubsub.eventClasses) : shown);
  }
}

function configSet(session: Session, argv: Argv, reply: ReplyWriter): ReturnType<Execute> {
  if (argv.count % 2 !== 0) {
    reply.error(ERRORS.syntax);
    return;
  }
  const changes: [string, string][] = [];
  for (let i = 2; i < argv.count; i += 2) {
    changes.push([argv.text(i), argv.buf.toString("utf8", argv.start(i + 1), argv.end(i + 1))]);
  }
  const error = session.config.set(changes);
  if (error !== undefined) return reply.error(error);
  const classes = findEventClasses(changes);
  if (classes === undefined) return reply.ok();
  return session.pubsub.setEventClasses(classes).then((fault) => (later) => (fault ? later.error(fault) : later.ok()));
}

function time(session: Session, _argv: Argv, reply: ReplyWriter): void {
  const { ms, micros } = session.node.now();
  reply.array(2);
  reply.bulkText(String(Math.floor(ms / 1000)));
  reply.bulkText(String(1000 * (ms % 1000) + micros));
}

const DEFAULT_SLOW_ENTRIES = 10;

function slowLogGet(session: Session, argv: Argv, reply: ReplyWriter): void {
  if (argv.count > 3) {
    reply.error(wrongSubcommandText(argv.text(1), "SLOWLOG"));
    return;
  }
  const asked = argv.count > 2 ? argv.text(2) : String(DEFAULT_SLOW_ENTRIES);
  if (!/^-?\d{1,9}$/.test(asked) || Number(asked) < -1) {
    reply.error("ERR count should be greater than or equal to -1");
    return;
  }
  const entries = session.slowLog.list(asked === "-1" ? Number.MAX_SAFE_INTEGER : Number(asked));
  reply.array(entries.length);
  for (const entry of entries) {
    reply.array(6);
    reply.integer(entry.id);
    reply.integer(entry.timeSeconds);
    reply.integer(entry.durationMicros);
    reply.array(entry.args.length);
    for (const arg of entry.args) reply.bulk(Buffer.from(arg, "latin1"));
    reply.bulkText(entry.address);
    reply.bulkText(entry.clientName);
  }
}

const NO_REWRITE = "ERR The server is running without a config file";

const SHUTDOWN_OPTIONS = new Set(["NOSAVE", "SAVE", "NOW", "FORCE", "ABORT"]);

/** SHUTDOWN always saves and cannot be cancelled. Its options therefore have no effect, and ABORT always fails. */
function shutdown(session: Session, argv: Argv, reply: ReplyWriter): void {
  const words = new Set(Array.from({ length: argv.count - 1 }, (_, i) => argv.text(i + 1).toUpperCase()));
  const isContradictory = (words.has("SAVE") && words.has("NOSAVE")) || (words.has("ABORT") && words.size > 1);
  if (isContradictory || !words.isSubsetOf(SHUTDOWN_OPTIONS)) reply.error(ERRORS.syntax);
  else if (words.has("ABORT")) reply.error("ERR No shutdown in progress.");
  else {
    session.node.shutdown();
    session.closeAfterReply();
    session.setReplyMode("off");
  }
}

function resetStatistics(session: Session, _argv: Argv, reply: ReplyWriter): void {
  session.node.resetStatistics();
  reply.ok();
}

const configHelp = answerHelp("CONFIG", [
  ["GET <pattern>", "Parameters that match the glob-like pattern."],
  ["SET <directive> <value>", "Sets a parameter of this node until it stops."],
  ["RESETSTAT", "Resets all counters."],
]);

function slowLogReset(session: Session, _argv: Argv, reply: ReplyWriter): void {
  session.slowLog.reset();
  reply.ok();
}

const slowLogHelp = answerHelp("SLOWLOG", [
  ["GET [<count>]", "The newest entries (10, -1 for all)."],
  ["LEN", "The number of entries."],
  ["RESET", "Forgets all entries."],
]);

export const serverCommands = defineSessionCommands("server", [
  {
    name: "info",
    arity: -1,
    flags: ANY_TIME,
    execute: info,
    categories: ["dangerous"],
    docs: "1.0.0 | O(1) | Describes the node; the keyspace is the table's.",
  },
  {
    name: "time",
    arity: 1,
    flags: ["fast", ...ANY_TIME],
    execute: time,
    traits: ["inScripts"],
    docs: "2.6.0 | O(1) | Answers seconds and microseconds.",
  },
  {
    name: "shutdown",
    arity: -1,
    flags: ["admin", "nomulti", ...ANY_TIME],
    execute: shutdown,
    traits: ["whileBusy"],
    docs: "1.0.0 | O(1) | Stops this node in order.",
  },
  {
    name: "config|get",
    arity: -3,
    flags: ANY_TIME,
    execute: configGet,
    categories: ["admin"],
    docs: "2.0.0 | O(1) | Answers parameters by pattern.",
  },
  {
    name: "config|set",
    arity: -4,
    flags: ["admin", ...ANY_TIME],
    execute: configSet,
    docs: "2.0.0 | O(1) | Sets parameters of this node until it stops.",
  },
  {
    name: "config|resetstat",
    arity: 2,
    flags: ["admin", ...ANY_TIME],
    execute: resetStatistics,
    docs: "2.0.0 | O(1) | Sets all counters back.",
  },
  {
    name: "config|rewrite",
    arity: 2,
    flags: ["admin", ...ANY_TIME],
    execute: refuse(NO_REWRITE),
    docs: "2.8.0 | O(1) | Refused: settings belong into the manifest.",
  },
  {
    name: "config|help",
    arity: 2,
    flags: ANY_TIME,
    execute: configHelp,
    traits: ["inScripts"],
    docs: "5.0.0 | O(1) | Lists the subcommands.",
  },
  {
    name: "slowlog|get",
    arity: -2,
    flags: ANY_TIME,
    execute: slowLogGet,
    traits: ["inScriptsWithTable"],
    categories: ["admin"],
    docs: "2.2.12 | O(1) | Answers the slowest commands of the table lately.",
  },
  {
    name: "slowlog|len",
    arity: 2,
    flags: ANY_TIME,
    execute: (session, _argv, reply) => reply.integer(session.slowLog.length),
    traits: ["inScriptsWithTable"],
    categories: ["admin"],
    docs: "2.2.12 | O(1) | Counts the entries.",
  },
  {
    name: "slowlog|reset",
    arity: 2,
    flags: ANY_TIME,
    execute: slowLogReset,
    traits: ["inScriptsWithTable"],
    categories: ["admin"],
    docs: "2.2.12 | O(1) | Forgets the entries.",
  },
  {
    name: "slowlog|help",
    arity: 2,
    flags: ANY_TIME,
    execute: slowLogHelp,
    traits: ["inScripts"],
    docs: "6.2.0 | O(1) | Lists the subcommands.",
  },
]);
