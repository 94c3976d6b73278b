/**
 * Commands of the connection itself: PING, ECHO, AUTH, HELLO, SELECT, QUIT, RESET. CLIENT is in client.ts.
 * Source: redis.io/docs/latest/commands, group connection.
 */

import type { Argv } from "../../../base/argv.ts";
import { ERRORS, wrongArityText } from "../../../resp/error-texts.ts";
import type { Protocol, ReplyWriter } from "../../../resp/reply.ts";
import { masterFollowed } from "../cluster/role.ts";
import { replyModules } from "../named-modules.ts";
import { modeOf, versionOf } from "../redis-version.ts";
import type { Session, SessionAccess } from "../session.ts";
import { ANY_TIME, defineSessionCommands } from "../session-rows.ts";

function ping(session: Session, argv: Argv, reply: ReplyWriter): void {
  if (argv.count > 2) reply.error(wrongArityText("ping"));
  else if (session.isSubscribed && session.protocol === 2) {
    reply.array(2);
    reply.bulkText("pong");
    if (argv.count === 2) reply.bulk(argv.view(1));
    else reply.bulkText("");
  } else if (argv.count === 2) reply.bulk(argv.buf, argv.start(1), argv.end(1));
  else reply.simple("PONG");
}

/** The credentials in an AUTH or HELLO command. */
export interface Login {
  readonly user: string | undefined;
  readonly password: Buffer;
}

/** Returns the credentials in a command, or undefined if it has none or is malformed. */
export function readLogin(argv: Argv): Login | undefined {
  const name = argv.text(0).toLowerCase();
  if (name === "auth") return argv.count === 2 || argv.count === 3 ? readAuth(argv) : undefined;
  const options = name === "hello" ? readHello(argv, { protocol: 2, access: { hasSeveralTables: false } }) : "";
  if (typeof options === "string" || options.password === undefined) return undefined;
  return { user: options.user, password: options.password };
}

function readAuth(argv: Argv): Login {
  const user = argv.count === 3 ? argv.buf.toString("utf8", argv.start(1), argv.end(1)) : undefined;
  return { user, password: argv.view(argv.count - 1) };
}

function auth(session: Session, argv: Argv, reply: ReplyWriter): void {
  if (argv.count > 3) {
    reply.error(ERRORS.syntax);
    return;
  }
  const { user, password } = readAuth(argv);
  const error = session.login("auth", user, password);
  if (error === undefined) reply.ok();
  else reply.error(error);
}

interface HelloOptions {
  protocol: Protocol;
  user: string | undefined;
  password: Buffer | undefined;
  name: string | undefined;
}

/** The part of SessionAccess that `refuseClientName` needs. */
type NameScope = Pick<SessionAccess, "hasSeveralTables">;

/** Parses HELLO's arguments. Returns the options or an error text. */
function readHello(argv: Argv, { protocol, access }: { protocol: Protocol; access: NameScope }): HelloOptions | string {
  const options: HelloOptions = { protocol, user: undefined, password: undefined, name: undefined };
  if (argv.count === 1) return options;
  const version = argv.text(1);
  if (!/^(0|-?[1-9]\d*)$/.test(version)) return "ERR Protocol version is not an integer or out of range";
  if (version !== "2" && version !== "3") return "NOPROTO unsupported protocol version";
  options.protocol = version === "3" ? 3 : 2;
  for (let i = 2; i < argv.count; i++) {
    const word = argv.text(i).toUpperCase();
    if (word === "AUTH" && i + 2 < argv.count) {
      options.user = argv.buf.toString("utf8", argv.start(i + 1), argv.end(i + 1));
      options.password = argv.view(i + 2);
      i += 2;
    } else if (word === "SETNAME" && i + 1 < argv.count) {
      options.name = argv.buf.toString("utf8", argv.start(i + 1), argv.end(i + 1));
      const refusal = refuseClientName(options.name, access);
      if (refusal !== undefined) return refusal;
      i++;
    } else {
      return `ERR Syntax error in HELLO option '${argv.text(i).slice(0, 128)}'`;
    }
  }
  return options;
}

function hello(session: Session, argv: Argv, reply: ReplyWriter): void {
  const options = readHello(argv, session);
  if (typeof options === "string") {
    reply.error(options);
    return;
  }
  if (options.password !== undefined) {
    const error = session.login("hello", options.user, options.password);
    if (error !== undefined) {
      reply.error(error);
      return;
    }
  }
  if (!session.access.isAuthenticated) {
    reply.error(
      "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time",
    );
    return;
  }
  if (options.name !== undefined) session.identity.name = options.name;
  session.setProtocol(options.protocol);
  reply.protocol = options.protocol;
  const zone = session.node.zone();
  reply.map(zone === "" ? 7 : 8);
  reply.bulkText("server");
  reply.bulkText("redis");
  reply.bulkText("version");
  reply.bulkText(versionOf(session.access.table));
  reply.bulkText("proto");
  reply.integer(options.protocol);
  reply.bulkText("id");
  reply.integer(session.id);
  reply.bulkText("mode");
  reply.bulkText(modeOf(session.access.table));
  reply.bulkText("role");
  reply.bulkText(masterFollowed(session) === undefined ? "master" : "replica");
  reply.bulkText("modules");
  replyModules(reply, session.access.table.modules);
  if (zone === "") return;
  reply.bulkText("availability_zone");
  reply.bulkText(zone);
}

/**
 * The limit on a client name in a cluster with several tables. Names do not count as client memory, so without a limit one table
 * could fill the node's memory with them.
 */
export const MAX_CLIENT_NAME_BYTES = 4096;

/**
 * Validates the name of a client or library. Returns an error text if it is too long, or is not printable ASCII without spaces.
 * @param what The subject of the error's sentence.
 */
export function refuseClientName(name: string, scope: NameScope, what = "Client names"): string | undefined {
  if (!/^[!-~]*$/.test(name)) return `ERR ${what} cannot contain spaces, newlines or special characters.`;
  return scope.hasSeveralTables && name.length > MAX_CLIENT_NAME_BYTES
    ? `ERR ${what} cannot be longer than ${MAX_CLIENT_NAME_BYTES} bytes.`
    : undefined;
}

function select(session: Session, argv: Argv, reply: ReplyWriter): void {
  const error = session.access.select(argv.text(1));
  if (error === undefined) reply.ok();
  else reply.error(error);
}

function quit(session: Session, _argv: Argv, reply: ReplyWriter): void {
  reply.ok();
  session.closeAfterReply();
}

function reset(session: Session, _argv: Argv, reply: ReplyWriter): void {
  session.reset();
  reply.protocol = 2;
  reply.simple("RESET");
}

export const connectionCommands = defineSessionCommands("connection", [
  {
    name: "ping",
    arity: -1,
    flags: ["fast"],
    execute: ping,
    traits: ["inScripts", "forSubscribers", "pipelined"],
    docs: "1.0.0 | O(1) | Answers PONG, or its argument.",
  },
  {
    name: "echo",
    arity: 2,
    flags: ["fast"],
    execute: (_session, argv, reply) => reply.bulk(argv.buf, argv.start(1), argv.end(1)),
    traits: ["inScripts", "pipelined"],
    docs: "1.0.0 | O(1) | Answers its argument.",
  },
  {
    name: "auth",
    arity: -2,
    flags: ["noauth", "fast", ...ANY_TIME],
    execute: auth,
    traits: ["introduction", "whileBusy"],
    docs: "1.0.0 | O(1) | Proves who the connection is: AUTH <password> for the default table, AUTH <table> <password>, AUTH pika~<table>~<password>, AUTH admin <password>.",
  },
  {
    name: "hello",
    arity: -1,
    flags: ["noauth", "fast", ...ANY_TIME],
    execute: hello,
    traits: ["introduction", "whileBusy"],
    docs: "6.0.0 | O(1) | Chooses the protocol, and may authenticate and name the connection.",
  },
  {
    name: "select",
    arity: 2,
    flags: ["fast", ...ANY_TIME],
    execute: select,
    traits: ["withoutTable"],
    docs: "1.0.0 | O(1) | Selects one of the 16 databases of the table, or a table by its name.",
  },
  {
    name: "quit",
    arity: -1,
    flags: ["noauth", "fast", ...ANY_TIME],
    execute: quit,
    traits: ["forSubscribers", "transactionControl", "introduction", "whileBusy"],
    docs: "1.0.0 | O(1) | Closes the connection after all replies.",
  },
  {
    name: "reset",
    arity: 1,
    flags: ["noauth", "fast", ...ANY_TIME],
    execute: reset,
    traits: ["forSubscribers", "transactionControl", "introduction", "whileBusy"],
    docs: "6.2.0 | O(1) | Puts the connection back as it was after connecting.",
  },
]);
