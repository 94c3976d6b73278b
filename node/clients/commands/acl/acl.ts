/**
 * The ACL command. The subcommands that manage users are in users.ts.
 * Source: redis.io/docs/latest/commands/acl-list and the pages of the other ACL subcommands.
 */

import { randomBytes } from "node:crypto";
import type { Argv } from "../../../base/argv.ts";
import { CATEGORIES } from "../../../meta/acl/categories.ts";
import { ERRORS, wrongSubcommandText } from "../../../resp/error-texts.ts";
import type { ReplyWriter } from "../../../resp/reply.ts";
import { replyTexts } from "../argument-texts.ts";
import { answerHelp, summarize } from "../help-reply.ts";
import type { Session } from "../session.ts";
import { ANY_TIME, defineSessionCommands, refuse } from "../session-rows.ts";
import type { AclLogEntry } from "./acl-port.ts";
import { deleteUsers, dryRun, getUser, listUsers, nameUsers, setUser } from "./users.ts";

const MAX_PASSWORD_BITS = 4096;
const DEFAULT_PASSWORD_BITS = 256;
const DEFAULT_LOG_ENTRIES = 10;

const NO_FILE =
  "ERR This Redis instance is not configured to use an ACL file. You may want to specify users via the ACL SETUSER command and then issue a CONFIG REWRITE (assuming you have a Redis configuration file set) in order to store users in the Redis configuration.";

function wrongSyntax(argv: Argv): string {
  return wrongSubcommandText(argv.text(1), "ACL");
}

function categories(session: Session, argv: Argv, reply: ReplyWriter): void {
  if (argv.count > 3) {
    reply.error(wrongSyntax(argv));
    return;
  }
  if (argv.count === 2) {
    replyTexts(reply, CATEGORIES);
    return;
  }
  const category = CATEGORIES.find((name) => name === argv.text(2).toLowerCase());
  if (category === undefined) {
    reply.error(`ERR Unknown category '${argv.text(2).slice(0, 128)}'`);
    return;
  }
  const commands = session.commands.list().filter((command) => command.categories.includes(category));
  replyTexts(
    reply,
    commands.map(({ name }) => name),
  );
}

function makePassword(_session: Session, argv: Argv, reply: ReplyWriter): void {
  if (argv.count > 3) {
    reply.error(wrongSyntax(argv));
    return;
  }
  const asked = argv.count === 3 ? argv.text(2) : String(DEFAULT_PASSWORD_BITS);
  if (!/^-?\d{1,15}$/.test(asked)) {
    reply.error(ERRORS.notInteger);
    return;
  }
  const bits = Number(asked);
  if (bits < 1 || bits > MAX_PASSWORD_BITS) {
    reply.error(
      `ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to ${MAX_PASSWORD_BITS}`,
    );
    return;
  }
  const digits = Math.ceil(bits / 4);
  reply.bulkText(
    randomBytes(Math.ceil(digits / 2))
      .toString("hex")
      .slice(0, digits),
  );
}

/** ACL LOG [count | RESET]. */
function log(session: Session, argv: Argv, reply: ReplyWriter): void {
  if (argv.count > 3) {
    reply.error(wrongSyntax(argv));
    return;
  }
  const { acl } = session;
  const asked = argv.count === 3 ? argv.text(2) : String(DEFAULT_LOG_ENTRIES);
  if (asked.toLowerCase() === "reset") {
    acl.resetLog();
    reply.ok();
    return;
  }
  if (!/^-?\d{1,15}$/.test(asked)) {
    reply.error(ERRORS.notInteger);
    return;
  }
  const entries = acl.listLog(Math.max(0, Number(asked)));
  reply.array(entries.length);
  for (const entry of entries) replyEntry(reply, entry, acl.isRedis74);
}

function replyEntry(reply: ReplyWriter, entry: AclLogEntry, isRedis74: boolean): void {
  reply.map(isRedis74 ? 10 : 7);
  reply.bulkText("count");
  reply.integer(entry.count);
  reply.bulkText("reason");
  reply.bulkText(entry.reason);
  reply.bulkText("context");
  reply.bulkText(entry.context);
  reply.bulkText("object");
  reply.bulk(Buffer.from(entry.object, "latin1"));
  reply.bulkText("username");
  reply.bulkText(entry.userName);
  reply.bulkText("age-seconds");
  reply.double(Math.round(entry.ageMs) / 1000);
  reply.bulkText("client-info");
  reply.bulkText(entry.client);
  if (!isRedis74) return;
  reply.bulkText("entry-id");
  reply.integer(entry.id);
  reply.bulkText("timestamp-created");
  reply.integer(entry.createdMs);
  reply.bulkText("timestamp-last-updated");
  reply.integer(entry.updatedMs);
}

const SYNTAX = {
  cat: "[<category>]",
  deluser: "<username> [<username> ...]",
  dryrun: "<username> <command> [<arg> ...]",
  genpass: "[<bits>]",
  getuser: "<username>",
  log: "[<count> | RESET]",
  setuser: "<username> <attribute> [...]",
};

/** The subcommands that HELP lists. */
const subcommands = defineSessionCommands("server", [
  {
    name: "acl|cat",
    arity: -2,
    flags: ANY_TIME,
    execute: categories,
    docs: "6.0.0 | O(1) | Lists the categories of commands, or the commands of one.",
  },
  {
    name: "acl|deluser",
    arity: -3,
    flags: ANY_TIME,
    execute: deleteUsers,
    traits: ["changesUsers"],
    categories: ["admin"],
    docs: "6.0.0 | O(N) for N users | Deletes users of a table, and closes their connections at all nodes.",
  },
  {
    name: "acl|dryrun",
    arity: -4,
    flags: ANY_TIME,
    execute: dryRun,
    categories: ["admin"],
    docs: "7.0.0 | O(1) | Says whether a user may run a command, without running it.",
  },
  {
    name: "acl|genpass",
    arity: -2,
    flags: ANY_TIME,
    execute: makePassword,
    docs: "6.0.0 | O(1) | Makes a random password of 256 bits, or as many as asked for.",
  },
  {
    name: "acl|getuser",
    arity: 3,
    flags: ANY_TIME,
    execute: getUser,
    categories: ["admin"],
    docs: "6.0.0 | O(1) | Describes a user.",
  },
  {
    name: "acl|list",
    arity: 2,
    flags: ANY_TIME,
    execute: listUsers,
    categories: ["admin"],
    docs: "6.0.0 | O(1) | Describes the users as lines of an ACL file.",
  },
  {
    name: "acl|load",
    arity: 2,
    flags: ANY_TIME,
    execute: refuse(NO_FILE),
    categories: ["admin"],
    docs: "6.0.0 | O(1) | Refused: there is no ACL file.",
  },
  {
    name: "acl|log",
    arity: -2,
    flags: ANY_TIME,
    execute: log,
    categories: ["admin"],
    docs: "6.0.0 | O(1) | Shows the logins and commands that this node refused lately, or forgets them.",
  },
  {
    name: "acl|save",
    arity: 2,
    flags: ANY_TIME,
    execute: refuse(NO_FILE),
    categories: ["admin"],
    docs: "6.0.0 | O(1) | Refused: there is no ACL file.",
  },
  {
    name: "acl|setuser",
    arity: -3,
    flags: ANY_TIME,
    execute: setUser,
    traits: ["changesUsers"],
    categories: ["admin"],
    docs: "6.0.0 | O(N) for N rules | Creates or changes a user of a table, named by its full login.",
  },
  {
    name: "acl|users",
    arity: 2,
    flags: ANY_TIME,
    execute: nameUsers,
    categories: ["admin"],
    docs: "6.0.0 | O(1) | Lists the names of the users.",
  },
  {
    name: "acl|whoami",
    arity: 2,
    flags: ANY_TIME,
    execute: (session, _argv, reply) => reply.bulkText(session.access.userName),
    docs: "6.0.0 | O(1) | Answers the connection's user.",
  },
]);

export const aclCommands = [
  ...subcommands,
  ...defineSessionCommands("server", [
    {
      name: "acl|help",
      arity: 2,
      flags: ANY_TIME,
      execute: answerHelp("ACL", summarize(subcommands, SYNTAX)),
      traits: ["inScripts"],
      docs: "6.0.0 | O(1) | Lists the subcommands.",
    },
  ]),
];
