/**
 * The ACL subcommands that list, test (DRYRUN) and change users. The administrator and each table appear as users with access to
 * all keys and channels. SessionAcl decides which users a connection may see and change.
 */

import { Argv } from "../../../base/argv.ts";
import type { Command } from "../../../commands/table/command.ts";
import { type Denial, needsAdministrator, permit } from "../../../commands/table/permit.ts";
import { dryRunText } from "../../../commands/table/permit-texts.ts";
import { listFlags, printRules, type UserRules } from "../../../meta/acl/rules.ts";
import { printChannels, printCommands, printKeys, type Selector } from "../../../meta/acl/selector.ts";
import { wrongArityText } from "../../../resp/error-texts.ts";
import type { ReplyWriter } from "../../../resp/reply.ts";
import { readTexts, replyTexts } from "../argument-texts.ts";
import type { Session } from "../session.ts";
import type { Execute } from "../session-rows.ts";
import type { UserDescription } from "./acl-port.ts";

/** The index in ACL DRYRUN's arguments at which the tested command begins. */
const TRIED = 3;

/**
 * Returns the rules shown for a table's own login or for the administrator.
 * They allow everything, except that admin commands require `mayAdminister`.
 */
function ownRules(session: Session, { isOpen, mayAdminister }: UserDescription): UserRules {
  const refused = mayAdminister ? [] : session.commands.list().filter(({ isAdmin }) => isAdmin);
  const root: Selector = {
    hasAllCommands: true,
    commands: new Map(refused.map(({ name }) => [name, false])),
    hasAllKeys: true,
    keys: new Map(),
    hasAllChannels: true,
    channels: new Set(),
  };
  return { isOn: true, isNoPass: isOpen, payload: undefined, root, selectors: [] };
}

function rulesOf(session: Session, user: UserDescription): UserRules {
  const rules = user.caller?.permissions.rules ?? ownRules(session, user);
  return session.acl.isRedis74 ? { ...rules, payload: rules.payload ?? "sanitize-payload" } : rules;
}

function userNamed(session: Session, name: string): UserDescription | undefined {
  return session.acl.users().find((user) => user.name === name);
}

export function listUsers(session: Session, _argv: Argv, reply: ReplyWriter): void {
  const users = session.acl.users();
  reply.array(users.length);
  for (const user of users) {
    reply.bulk(Buffer.from(`user ${user.name} ${printRules(rulesOf(session, user), user.passwordHashes)}`));
  }
}

export function nameUsers(session: Session, _argv: Argv, reply: ReplyWriter): void {
  replyTexts(
    reply,
    session.acl.users().map(({ name }) => name),
  );
}

export function getUser(session: Session, argv: Argv, reply: ReplyWriter): void {
  const user = userNamed(session, argv.text(2));
  if (user === undefined) {
    reply.nil();
    return;
  }
  const rules = rulesOf(session, user);
  const flags = listFlags(rules);
  reply.map(6);
  reply.bulkText("flags");
  reply.set(flags.length);
  for (const flag of flags) reply.bulkText(flag);
  reply.bulkText("passwords");
  replyTexts(reply, user.passwordHashes);
  replySelector(reply, rules.root);
  reply.bulkText("selectors");
  reply.array(rules.selectors.length);
  for (const selector of rules.selectors) {
    reply.map(3);
    replySelector(reply, selector);
  }
}

function replySelector(reply: ReplyWriter, selector: Selector): void {
  const fields = { commands: printCommands(selector), keys: printKeys(selector), channels: printChannels(selector) };
  for (const [name, value] of Object.entries(fields)) {
    reply.bulkText(name);
    reply.bulk(Buffer.from(value));
  }
}

/** ACL DRYRUN user command [argument …]. */
export function dryRun(session: Session, argv: Argv, reply: ReplyWriter): void {
  const user = userNamed(session, argv.text(2));
  const command = findCommand(session, argv);
  if (user === undefined || typeof command === "string") {
    reply.error(user === undefined ? `ERR User '${argv.text(2).slice(0, 128)}' not found` : String(command));
    return;
  }
  const tried = new Argv(argv.buf, argv.count - TRIED);
  for (let i = TRIED; i < argv.count; i++) tried.push(argv.start(i), argv.end(i));
  if (command.arity >= 0 ? tried.count !== command.arity : tried.count < -command.arity) {
    reply.error(wrongArityText(command.name));
    return;
  }
  let denial: Denial | undefined;
  if (user.caller !== undefined) denial = permit(user.caller, command, tried);
  else if (!user.mayAdminister && needsAdministrator(command, tried)) denial = { reason: "command" };
  const denied = denial && { denial, login: user.name, name: command.name, argv: tried };
  if (denied === undefined) reply.ok();
  else reply.bulk(Buffer.from(dryRunText(denied, session.acl.isRedis74), "latin1"));
}

/** The command that ACL DRYRUN tries, or the error. */
function findCommand(session: Session, argv: Argv): Command<Session> | string {
  const name = argv.text(TRIED).toLowerCase();
  const { commands } = session;
  const hasMore = argv.count > TRIED + 1;
  const subcommand = hasMore ? commands.named(`${name}|${argv.text(TRIED + 1).toLowerCase()}`) : undefined;
  const found = subcommand ?? (name.includes("|") ? undefined : commands.named(name));
  if (found !== undefined) return found;
  const isContainer = !hasMore && commands.list().some((command) => command.name.startsWith(`${name}|`));
  return isContainer ? wrongArityText(name) : `ERR Command '${argv.text(TRIED).slice(0, 128)}' not found`;
}

/** ACL SETUSER login [rule …]. */
export const setUser: Execute = (session, argv, reply) => {
  const words = Array.from({ length: argv.count - 3 }, (_, i) => argv.view(3 + i));
  const outcome = session.acl.setUser(argv.text(2), words);
  if (typeof outcome === "string") return reply.error(outcome);
  return outcome.then((error) => (later) => (error === undefined ? later.ok() : later.error(error)));
};

/** ACL DELUSER login [login …]. */
export const deleteUsers: Execute = (session, argv, reply) => {
  const answer = (out: ReplyWriter, count: number | string) =>
    typeof count === "string" ? out.error(count) : out.integer(count);
  const outcome = session.acl.deleteUsers(readTexts(argv, 2));
  return typeof outcome === "object"
    ? outcome.then((count) => (later) => answer(later, count))
    : answer(reply, outcome);
};
