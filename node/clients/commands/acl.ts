/**
 * ACL: users as Redis 7.0 describes them. Here they are the tables and the administrator: manifests make them, so what would
 * change them is refused. A connection is told of itself and of those whose clients it may see; password hashes
 * are the administrator's to see. Source: redis.io/docs/latest/commands/acl-list and its kin.
 */

import { randomBytes } from "node:crypto";
import type { Argv } from "../../base/argv.ts";
import type { Command } from "../../commands/table/command.ts";
import { ERRORS, wrongArityText, wrongSubcommandText } from "../../resp/error-texts.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { CATEGORIES, categoriesOf } from "./acl-categories.ts";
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
  const commands = session.commands.list().filter((command) => categoriesOf(command).includes(category));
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
  ["acl|cat", -2, ANY_TIME, categories],
  ["acl|deluser", -3, ANY_TIME, deleteUsers],
  ["acl|dryrun", -4, ANY_TIME, dryRun],
  ["acl|genpass", -2, ANY_TIME, makePassword],
  ["acl|getuser", 3, ANY_TIME, getUser],
  ["acl|list", 2, ANY_TIME, list],
  ["acl|load", 2, ANY_TIME, refuse(NO_FILE)],
  ["acl|log", -2, ANY_TIME, log],
  ["acl|save", 2, ANY_TIME, refuse(NO_FILE)],
  ["acl|setuser", -3, ANY_TIME, refuse(NO_CHANGE)],
  ["acl|users", 2, ANY_TIME, users],
  ["acl|whoami", 2, ANY_TIME, (session, _argv, reply) => reply.bulkText(session.access.userName)],
]);

export const aclCommands = [
  ...subcommands,
  ...defineSessionCommands("server", [["acl|help", 2, ANY_TIME, answerHelp("ACL", summarize(subcommands, SYNTAX))]]),
];
