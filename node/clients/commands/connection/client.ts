/**
 * CLIENT and its subcommands, except those in tracking.ts. client-list.ts decides
 * which clients a connection sees. Source: redis.io/docs/latest/commands/client.
 */

import type { Argv } from "../../../base/argv.ts";
import { ERRORS, wrongSubcommandText } from "../../../resp/error-texts.ts";
import type { ReplyWriter } from "../../../resp/reply.ts";
import { answerHelp, summarize } from "../help-reply.ts";
import type { ClientFilter, Session } from "../session.ts";
import { ANY_TIME, defineSessionCommands } from "../session-rows.ts";
import { refuseClientName } from "./connection.ts";
import { trackingCommands } from "./tracking.ts";

const CLIENT_TYPES = ["normal", "master", "replica", "slave", "pubsub"];

/** Parses CLIENT LIST [TYPE type] [ID id …]. Returns the filter or an error text. */
function readListFilter(argv: Argv): ClientFilter | string {
  if (argv.count === 2) return {};
  const word = argv.text(2).toLowerCase();
  if (word === "type" && argv.count === 4) {
    const type = argv.text(3).toLowerCase();
    return CLIENT_TYPES.includes(type) ? { type } : `ERR Unknown client type '${argv.text(3)}'`;
  }
  if (word === "id" && argv.count > 3) {
    const ids: number[] = [];
    for (let i = 3; i < argv.count; i++) {
      if (!/^-?\d{1,15}$/.test(argv.text(i))) return "ERR Invalid client ID";
      ids.push(Number(argv.text(i)));
    }
    return { ids };
  }
  return ERRORS.syntax;
}

function list(session: Session, argv: Argv, reply: ReplyWriter): void {
  const filter = readListFilter(argv);
  if (typeof filter === "string") reply.error(filter);
  else reply.verbatim("txt", session.clients.list(filter));
}

/** Parses CLIENT KILL <filter> <value> …. Returns the filter or an error text. */
function readKillFilter(session: Session, argv: Argv): ClientFilter | string {
  let filter: ClientFilter = { isSelfSkipped: true };
  for (let i = 2; i + 1 < argv.count; i += 2) {
    const value = argv.text(i + 1);
    switch (argv.text(i).toLowerCase()) {
      case "id":
        if (!/^[1-9]\d{0,14}$/.test(value)) return "ERR client-id should be greater than 0";
        filter = { ...filter, ids: [Number(value)] };
        break;
      case "addr":
        filter = { ...filter, address: value };
        break;
      case "laddr":
        filter = { ...filter, localAddress: value };
        break;
      case "user":
        if (!session.access.knowsUser(value)) return `ERR No such user '${value}'`;
        filter = { ...filter, user: value };
        break;
      case "type":
        if (!CLIENT_TYPES.includes(value.toLowerCase())) return `ERR Unknown client type '${value}'`;
        filter = { ...filter, type: value.toLowerCase() };
        break;
      case "maxage":
        if (session.access.table.isRedis74 && !/^[1-9]\d{0,17}$/.test(value)) return maxAgeError(value);
        if (!/^\d{1,18}$/.test(value)) return ERRORS.notInteger;
        filter = { ...filter, maxAgeSeconds: Number(value) };
        break;
      case "skipme":
        if (!/^(yes|no)$/i.test(value)) return ERRORS.syntax;
        filter = { ...filter, isSelfSkipped: value.toLowerCase() === "yes" };
        break;
      default:
        return ERRORS.syntax;
    }
  }
  return argv.count % 2 === 0 ? filter : ERRORS.syntax;
}

function maxAgeError(value: string): string {
  return /^(0|-[1-9]\d*)$/.test(value)
    ? "ERR maxage should be greater than 0"
    : "ERR maxage is not an integer or out of range";
}

function kill(session: Session, argv: Argv, reply: ReplyWriter): void {
  if (argv.count === 3) {
    if (session.clients.kill({ address: argv.text(2) }) > 0) reply.ok();
    else reply.error("ERR No such client");
    return;
  }
  const filter = readKillFilter(session, argv);
  if (typeof filter === "string") reply.error(filter);
  else reply.integer(session.clients.kill(filter));
}

function setName(session: Session, argv: Argv, reply: ReplyWriter): void {
  const name = argv.buf.toString("utf8", argv.start(2), argv.end(2));
  const refusal = refuseClientName(name, session.access);
  if (refusal !== undefined) {
    reply.error(refusal);
    return;
  }
  session.identity.name = name;
  reply.ok();
}

function setInfo(session: Session, argv: Argv, reply: ReplyWriter): void {
  const value = argv.text(3);
  const what = argv.text(2).toLowerCase();
  const refusal = refuseClientName(value, session.access, argv.text(2));
  if (what !== "lib-name" && what !== "lib-ver") reply.error(`ERR Unrecognized option '${argv.text(2)}'`);
  else if (refusal === undefined) {
    session.identity[what === "lib-name" ? "libraryName" : "libraryVersion"] = value;
    reply.ok();
  } else reply.error(refusal);
}

function wrongSyntax(argv: Argv): string {
  return wrongSubcommandText(argv.text(1), "CLIENT");
}

function unblock(session: Session, argv: Argv, reply: ReplyWriter): void {
  const how = argv.count > 3 ? argv.text(3).toLowerCase() : "timeout";
  if (argv.count > 4) {
    reply.error(wrongSyntax(argv));
    return;
  }
  if (how !== "timeout" && how !== "error") {
    reply.error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
    return;
  }
  if (!/^-?\d{1,15}$/.test(argv.text(2))) reply.error(ERRORS.notInteger);
  else reply.integer(session.clients.unblock(Number(argv.text(2)), how) ? 1 : 0);
}

function pause(session: Session, argv: Argv, reply: ReplyWriter): void {
  const what = argv.count > 3 ? argv.text(3).toLowerCase() : "all";
  if (argv.count > 4) {
    reply.error(wrongSyntax(argv));
    return;
  }
  if (what !== "all" && what !== "write") {
    reply.error("ERR CLIENT PAUSE mode must be WRITE or ALL");
    return;
  }
  if (!/^-?\d{1,15}$/.test(argv.text(2))) {
    reply.error(ERRORS.timeoutNotInteger);
    return;
  }
  const durationMs = Number(argv.text(2));
  if (durationMs < 0) {
    reply.error(ERRORS.timeoutNegative);
    return;
  }
  session.clients.pause(durationMs, what);
  reply.ok();
}

function replyMode(session: Session, argv: Argv, reply: ReplyWriter): void {
  const mode = argv.text(2).toLowerCase();
  if (mode === "on") {
    session.setReplyMode("on");
    reply.ok();
  } else if (mode === "off" || mode === "skip") session.setReplyMode(mode);
  else reply.error(ERRORS.syntax);
}

function noEvict(session: Session, argv: Argv, reply: ReplyWriter): void {
  const mode = argv.text(2).toLowerCase();
  if (mode !== "on" && mode !== "off") {
    reply.error(ERRORS.syntax);
    return;
  }
  session.setNoEvict(mode === "on");
  reply.ok();
}

function noTouch(session: Session, argv: Argv, reply: ReplyWriter): void {
  const mode = argv.text(2).toLowerCase();
  if (mode !== "on" && mode !== "off") {
    reply.error(ERRORS.syntax);
    return;
  }
  session.isNoTouch = mode === "on";
  reply.ok();
}

function getName(session: Session, _argv: Argv, reply: ReplyWriter): void {
  if (session.identity.name === "") reply.nil();
  else reply.bulkText(session.identity.name);
}

function unpause(session: Session, _argv: Argv, reply: ReplyWriter): void {
  session.clients.unpause();
  reply.ok();
}

const ownSubcommands = defineSessionCommands("connection", [
  {
    name: "client|id",
    arity: 2,
    flags: ANY_TIME,
    execute: (session, _argv, reply) => reply.integer(session.id),
    docs: "6.2.0 | O(1) | Answers the connection's number.",
  },
  {
    name: "client|info",
    arity: 2,
    flags: ANY_TIME,
    execute: (session, _argv, reply) => reply.verbatim("txt", session.clients.own()),
    docs: "6.2.0 | O(1) | Describes the connection.",
  },
  {
    name: "client|list",
    arity: -2,
    flags: ANY_TIME,
    execute: list,
    categories: ["admin"],
    docs: "6.2.0 | O(1) | Lists the connections of the tables that this one could enter.",
  },
  {
    name: "client|kill",
    arity: -3,
    flags: ANY_TIME,
    execute: kill,
    categories: ["admin"],
    docs: "6.2.0 | O(1) | Closes connections of the table.",
  },
  {
    name: "client|setname",
    arity: 3,
    flags: ANY_TIME,
    execute: setName,
    traits: ["introduction"],
    docs: "6.2.0 | O(1) | Names the connection.",
  },
  {
    name: "client|getname",
    arity: 2,
    flags: ANY_TIME,
    execute: getName,
    docs: "6.2.0 | O(1) | Answers the connection's name.",
  },
  {
    name: "client|setinfo",
    arity: 4,
    flags: ANY_TIME,
    execute: setInfo,
    traits: ["introduction"],
    docs: "6.2.0 | O(1) | Takes the name or version of the client's library.",
  },
  {
    name: "client|unblock",
    arity: -3,
    flags: ANY_TIME,
    execute: unblock,
    categories: ["admin"],
    docs: "6.2.0 | O(1) | Lets a client go that waits in a blocking command.",
  },
  {
    name: "client|pause",
    arity: -3,
    flags: ANY_TIME,
    execute: pause,
    categories: ["admin"],
    docs: "6.2.0 | O(1) | Lets commands wait for a time.",
  },
  {
    name: "client|unpause",
    arity: 2,
    flags: ANY_TIME,
    execute: unpause,
    categories: ["admin"],
    docs: "6.2.0 | O(1) | Ends a pause.",
  },
  {
    name: "client|reply",
    arity: 3,
    flags: ANY_TIME,
    execute: replyMode,
    docs: "6.2.0 | O(1) | Switches replies on and off, or skips the next one.",
  },
  {
    name: "client|no-evict",
    arity: 3,
    flags: ANY_TIME,
    execute: noEvict,
    categories: ["admin"],
    docs: "6.2.0 | O(1) | Keeps the connection from being closed for maxmemory-clients.",
  },
  {
    name: "client|no-touch",
    arity: 3,
    flags: ANY_TIME,
    execute: noTouch,
    docs: "6.2.0 | O(1) | Kept for clients that set it.",
  },
]);

/** The subcommands that HELP lists. */
const subcommands = [...ownSubcommands, ...trackingCommands];

export const clientCommands = [
  ...subcommands,
  ...defineSessionCommands("connection", [
    {
      name: "client|help",
      arity: 2,
      flags: ANY_TIME,
      execute: answerHelp("CLIENT", summarize(subcommands)),
      traits: ["inScripts"],
      docs: "6.2.0 | O(1) | Lists the subcommands.",
    },
  ]),
];
