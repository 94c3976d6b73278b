/**
 * ACL: users as Redis 7.0 describes them. Here they are the tables and the administrator: manifests make them, so what would
 * change them is refused. A connection is told of itself and of those whose clients it may see; password hashes
 * are the administrator's to see. Source: redis.io/docs/latest/commands/acl-list and its kin.
 */

import { randomBytes } from "node:crypto";
import type { Argv } from "../../base/argv.ts";
import { CATEGORIES } from "../../commands/table/categories.ts";
import type { Command } from "../../commands/table/command.ts";
import { ERRORS, wrongArityText, wrongSubcommandText } from "../../resp/error-texts.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { readTexts, replyTexts } from "./argument-texts.ts";
import { answerHelp, summarize } from "./help-reply.ts";
import type { Session, UserDescription } from "./session.ts";
import { ANY_TIME, defineSessionCommands, refuse } from "./session-rows.ts";

const MAX_PASSWORD_BITS = 4096;
const DEFAULT_PASSWORD_BITS = 256;
const DEFAULT_LOG_ENTRIES = 10;

const NO_FILE =
  "ERR This Redis instance is not configured to use an ACL file. You may want to specify users via the ACL SETUSER command and then issue a CONFIG REWRITE (assuming you have a Redis configuration file set) in order to store users in the Redis configuration.";
const NO_CHANGE =
  "ERR users cannot be created or changed with ACL: each PikaTable is a user, and its spec.passwordSecretRef sets the password";

function wrongSyntax(argv: Argv): string {
  return wrongSubcommandText(argv.text(1), "ACL");
}

/** The rules about commands: all, without those that only administrators have. */
function commandRules(session: Session, { mayAdminister }: UserDescription): string {
  if (mayAdminister) return "+@all";
  const refused = session.commands.list().filter(({ flags }) => flags.includes("admin"));
  return ["+@all", ...refused.map(({ name }) => `-${name}`)].join(" ");
}

function list(session: Session, _argv: Argv, reply: ReplyWriter): void {
  const users = session.access.users();
  reply.array(users.length);
  for (const user of users) {
    const passwords = user.isOpen ? ["nopass"] : user.passwordHashes.map((hash) => `#${hash}`);
    reply.bulkText(["user", user.name, "on", ...passwords, "~* &*", commandRules(session, user)].join(" "));
  }
}

function users(session: Session, _argv: Argv, reply: ReplyWriter): void {
  replyTexts(
    reply,
    session.access.users().map(({ name }) => name),
  );
}

function userNamed(session: Session, name: string): UserDescription | undefined {
  return session.access.users().find((user) => user.name === name);
}

function getUser(session: Session, argv: Argv, reply: ReplyWriter): void {
  const user = userNamed(session, argv.text(2));
  if (user === undefined) {
    reply.nil();
    return;
  }
  const flags = user.isOpen ? ["on", "nopass"] : ["on"];
  reply.map(6);
  reply.bulkText("flags");
  reply.set(flags.length);
  for (const flag of flags) reply.bulkText(flag);
  reply.bulkText("passwords");
  replyTexts(reply, user.passwordHashes);
  for (const [name, value] of [
    ["commands", commandRules(session, user)],
    ["keys", "~*"],
    ["channels", "&*"],
  ] as const) {
    reply.bulkText(name);
    reply.bulkText(value);
  }
  reply.bulkText("selectors");
  reply.array(0);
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

/** ACL DRYRUN user command [argument …]. */
function dryRun(session: Session, argv: Argv, reply: ReplyWriter): void {
  const user = userNamed(session, argv.text(2));
  if (user === undefined) {
    reply.error(`ERR User '${argv.text(2).slice(0, 128)}' not found`);
    return;
  }
  const command = findCommand(session, argv);
  if (typeof command === "string") {
    reply.error(command);
    return;
  }
  const count = argv.count - 3;
  if (command.arity >= 0 ? count !== command.arity : count < -command.arity) reply.error(wrongArityText(command.name));
  else if (user.mayAdminister || !command.flags.includes("admin")) reply.ok();
  else reply.bulkText(`This user has no permissions to run the '${command.name}' command`);
}

/** The command that begins with the fourth argument, or the error. */
function findCommand(session: Session, argv: Argv): Command<Session> | string {
  const name = argv.text(3).toLowerCase();
  const { commands } = session;
  const subcommand = argv.count > 4 ? commands.named(`${name}|${argv.text(4).toLowerCase()}`) : undefined;
  const found = subcommand ?? (name.includes("|") ? undefined : commands.named(name));
  if (found !== undefined) return found;
  const isContainer = argv.count === 4 && commands.list().some((command) => command.name.startsWith(`${name}|`));
  return isContainer ? wrongArityText(name) : `ERR Command '${argv.text(3).slice(0, 128)}' not found`;
}

/** ACL DELUSER: those that do not exist are as good as deleted, the others are refused. */
function deleteUsers(session: Session, argv: Argv, reply: ReplyWriter): void {
  const names = readTexts(argv, 2);
  if (names.includes("default")) reply.error("ERR The 'default' user cannot be removed");
  else if (names.some((name) => session.access.knowsUser(name))) reply.error(NO_CHANGE);
  else reply.integer(0);
}

/** ACL LOG [count | RESET]. */
function log(session: Session, argv: Argv, reply: ReplyWriter): void {
  if (argv.count > 3) {
    reply.error(wrongSyntax(argv));
    return;
  }
  const { refusedLogins } = session.clients;
  const asked = argv.count === 3 ? argv.text(2) : String(DEFAULT_LOG_ENTRIES);
  if (asked.toLowerCase() === "reset") {
    refusedLogins.reset();
    reply.ok();
    return;
  }
  if (!/^-?\d{1,15}$/.test(asked)) {
    reply.error(ERRORS.notInteger);
    return;
  }
  const entries = refusedLogins.list(Math.max(0, Number(asked)));
  reply.array(entries.length);
  for (const entry of entries) {
    reply.map(7);
    reply.bulkText("count");
    reply.integer(entry.count);
    for (const [name, value] of [
      ["reason", "auth"],
      // Nobody logs in within a transaction here.
      ["context", "toplevel"],
      ["object", entry.command],
      ["username", entry.userName],
    ] as const) {
      reply.bulkText(name);
      reply.bulkText(value);
    }
    reply.bulkText("age-seconds");
    reply.double(Math.round(entry.ageMs) / 1000);
    reply.bulkText("client-info");
    reply.bulkText(entry.client);
  }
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
    categories: ["admin"],
    docs: "6.0.0 | O(1) | Refused: users are the tables and admin.",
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
    execute: list,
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
    docs: "6.0.0 | O(1) | Shows the logins that were refused lately, or forgets them.",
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
    execute: refuse(NO_CHANGE),
    categories: ["admin"],
    docs: "6.0.0 | O(1) | Refused: users are the tables and admin.",
  },
  {
    name: "acl|users",
    arity: 2,
    flags: ANY_TIME,
    execute: users,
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
