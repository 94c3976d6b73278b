/**
 * COMMAND and its subcommands: the command table as clients read it.
 * Flags, key positions and ACL categories are derived from
 * the declarative records. Source: redis.io/docs/latest/commands/command.
 */

import { Argv } from "../../../base/argv.ts";
import type { Command } from "../../../commands/table/command.ts";
import { accessAt, NO_KEYS } from "../../../commands/table/keys.ts";
import { ERRORS } from "../../../resp/error-texts.ts";
import type { ReplyWriter } from "../../../resp/reply.ts";
import { matchesPattern, readNames, replyTexts } from "../argument-texts.ts";
import { answerHelp, summarize } from "../help-reply.ts";
import { findModuleGroup } from "../named-modules.ts";
import type { Session } from "../session.ts";
import { ANY_TIME, defineSessionCommands } from "../session-rows.ts";
import { replyKeyGroup } from "./key-specs.ts";

/** Maps our flags to the names that COMMAND shows. A flag mapped to undefined is hidden. Flags without an entry keep their name. */
const SHOWN_FLAGS: Readonly<Record<string, string | undefined>> = {
  noauth: "no_auth",
  nomulti: "no_multi",
  random: undefined,
  allowBusy: "allow_busy",
};

/** Returns the sorted top-level command names. A subcommand such as `client|list` is represented by `client`. */
function topNames(session: Session): string[] {
  return [...new Set(session.commands.list().map(({ name }) => name.split("|")[0] as string))].sort();
}

/** Caches each catalog's subcommands by container name, so that a lookup does not scan all commands. */
const containers = new WeakMap<Session["commands"], Map<string, Command<Session>[]>>();

function subcommandsOf({ commands }: Session, name: string): readonly Command<Session>[] {
  const group = () => {
    const subcommands = commands.list().filter((command) => command.name.includes("|"));
    return Map.groupBy(subcommands, (command) => command.name.split("|")[0] as string);
  };
  return containers.getOrInsertComputed(commands, group).get(name) ?? [];
}

function flagsOf(command: Command<Session>): string[] {
  const flags: string[] = [];
  for (const flag of command.flags) {
    const shown = Object.hasOwn(SHOWN_FLAGS, flag) ? SHOWN_FLAGS[flag] : flag;
    if (shown !== undefined) flags.push(shown);
  }
  if (command.keys.kind === "find" && !flags.includes("movablekeys")) flags.push("movablekeys");
  return flags;
}

/** Returns the command's ACL categories with the `@` prefix that COMMAND shows. */
function shownCategories(command: Command<Session>): string[] {
  return command.categories.map((category) => `@${category}`);
}

/**
 * Returns the first key position, the last key position and the step, for COMMAND INFO.
 * For a command with movable keys, these cover only the keys at fixed positions.
 */
function range({ keys }: Command<Session>): readonly [number, number, number] {
  if (keys.kind === "range") return [keys.first, keys.last, keys.step];
  const [group] = keys.groups;
  return group?.search === "index" ? [group.first, group.first + group.last, group.step] : [0, 0, 0];
}

/** The ten fields of one command's COMMAND INFO; nil for an unknown name. */
function replyInfo(session: Session, reply: ReplyWriter, name: string): void {
  const command = session.commands.named(name);
  const subcommands = name.includes("|") ? [] : subcommandsOf(session, name);
  if (command === undefined && subcommands.length === 0) {
    reply.nil();
    return;
  }
  reply.array(10);
  reply.bulkText(name);
  reply.integer(command?.arity ?? -2);
  replySimples(reply, command === undefined ? [] : flagsOf(command));
  const [first, last, step] = command === undefined ? [0, 0, 0] : range(command);
  reply.integer(first);
  reply.integer(last);
  reply.integer(step);
  replySimples(reply, command === undefined ? ["@slow"] : shownCategories(command));
  reply.set(0);
  const groups = command?.keys.groups ?? [];
  reply.set(groups.length);
  for (const group of groups) replyKeyGroup(reply, group);
  if (subcommands.length === 0) reply.set(0);
  else reply.array(subcommands.length);
  for (const subcommand of subcommands) replyInfo(session, reply, subcommand.name);
}

function replySimples(reply: ReplyWriter, texts: readonly string[]): void {
  reply.set(texts.length);
  for (const text of texts) reply.simple(text);
}

function replyDocs(session: Session, reply: ReplyWriter, names: readonly string[]): void {
  const known = names.filter((name) => session.commands.named(name) ?? subcommandsOf(session, name).length > 0);
  reply.map(known.length);
  for (const name of known) {
    reply.bulkText(name);
    const command = session.commands.named(name) ?? subcommandsOf(session, name)[0];
    const subcommands = subcommandsOf(session, name);
    reply.map(subcommands.length > 0 ? 5 : 4);
    const fields = {
      summary: session.commands.named(name)?.summary ?? `A container for ${name.toUpperCase()} commands.`,
      since: command?.since ?? "",
      group: command?.group ?? "server",
      complexity: command?.complexity ?? "",
    };
    for (const [field, value] of Object.entries(fields)) {
      reply.bulkText(field);
      reply.bulkText(value);
    }
    if (subcommands.length === 0) continue;
    reply.bulkText("subcommands");
    replyDocs(
      session,
      reply,
      subcommands.map((subcommand) => subcommand.name),
    );
  }
}

function replyAll(session: Session, reply: ReplyWriter, names: readonly string[]): void {
  reply.array(names.length);
  for (const name of names) replyInfo(session, reply, name);
}

/** COMMAND LIST [FILTERBY MODULE name | ACLCAT category | PATTERN glob]. */
function list(session: Session, argv: Argv, reply: ReplyWriter): void {
  let names = [...new Set([...topNames(session), ...session.commands.list().map(({ name }) => name)])].sort();
  if (argv.count !== 2) {
    const by = argv.count === 5 && argv.text(2).toLowerCase() === "filterby" ? argv.text(3).toLowerCase() : "";
    const value = argv.count === 5 ? argv.text(4).toLowerCase() : "";
    if (by === "module") {
      const group = findModuleGroup(session.access.table.modules, argv.text(4));
      names = group === undefined ? [] : names.filter((name) => session.commands.named(name)?.group === group);
    } else if (by === "aclcat") {
      names = names.filter((name) => {
        const command = session.commands.named(name);
        return command !== undefined && shownCategories(command).includes(`@${value}`);
      });
    } else if (by === "pattern") {
      const pattern = Buffer.from(value);
      names = names.filter((name) => matchesPattern(pattern, name));
    } else {
      reply.error(ERRORS.syntax);
      return;
    }
  }
  replyTexts(reply, names);
}

function commandOf(session: Session, argv: Argv): Command<Session> | undefined {
  const name = argv.text(0).toLowerCase();
  const container = argv.count > 1 ? `${name}|${argv.text(1).toLowerCase()}` : "";
  return session.commands.named(container) ?? session.commands.named(name);
}

/** Returns the positions of a command's keys in `argv`, or an error text. */
function keysOf(command: Command<Session> | undefined, argv: Argv): readonly number[] | string {
  if (command === undefined) return "ERR Invalid command specified";
  const { arity, keys } = command;
  if (arity >= 0 ? argv.count !== arity : argv.count < -arity) {
    return "ERR Invalid number of arguments specified for command";
  }
  if (keys.kind === "none" || command.group === "pubsub") return "ERR The command has no key arguments";
  if (keys.kind === "find") return keys.find(argv) ?? "ERR Invalid arguments specified for command";
  const last = keys.last < 0 ? argv.count + keys.last : keys.last;
  const positions: number[] = [];
  for (let at = keys.first; at <= last; at += keys.step) positions.push(at);
  return positions;
}

/** COMMAND GETKEYS and GETKEYSANDFLAGS. */
function getKeys(session: Session, argv: Argv, reply: ReplyWriter): void {
  const withFlags = argv.text(1).toLowerCase() === "getkeysandflags";
  const line = Argv.join(Array.from({ length: argv.count - 2 }, (_, i) => argv.view(i + 2)));
  const command = commandOf(session, line);
  const positions = keysOf(command, line);
  if (typeof positions === "string") {
    reply.error(positions);
    return;
  }
  reply.array(positions.length);
  for (const position of positions) {
    if (withFlags) reply.array(2);
    reply.bulk(line.view(position));
    if (withFlags) replySimples(reply, accessAt(command?.keys ?? NO_KEYS, line, position).flags);
  }
}

function info(session: Session, argv: Argv, reply: ReplyWriter): void {
  replyAll(session, reply, argv.count > 2 ? readNames(argv, 2) : topNames(session));
}

function docs(session: Session, argv: Argv, reply: ReplyWriter): void {
  replyDocs(session, reply, argv.count > 2 ? readNames(argv, 2) : topNames(session));
}

/** The subcommands that HELP lists. */
const subcommands = defineSessionCommands("server", [
  {
    name: "command|count",
    arity: 2,
    flags: ANY_TIME,
    execute: (session, _argv, reply) => reply.integer(topNames(session).length),
    traits: ["inScripts"],
    categories: ["connection"],
    docs: "2.8.13 | O(N) for N commands | Counts the commands.",
  },
  {
    name: "command|info",
    arity: -2,
    flags: ANY_TIME,
    execute: info,
    traits: ["inScripts"],
    categories: ["connection"],
    docs: "2.8.13 | O(N) for N commands | Describes commands by name.",
  },
  {
    name: "command|docs",
    arity: -2,
    flags: ANY_TIME,
    execute: docs,
    traits: ["inScripts"],
    categories: ["connection"],
    docs: "7.0.0 | O(N) for N commands | Documents commands.",
  },
  {
    name: "command|list",
    arity: -2,
    flags: ANY_TIME,
    execute: list,
    traits: ["inScripts"],
    categories: ["connection"],
    docs: "7.0.0 | O(N) for N commands | Lists names of commands.",
  },
  {
    name: "command|getkeys",
    arity: -4,
    flags: ANY_TIME,
    execute: getKeys,
    traits: ["inScripts"],
    categories: ["connection"],
    docs: "2.8.13 | O(N) for N commands | Finds the keys in a whole command line.",
  },
  {
    name: "command|getkeysandflags",
    arity: -4,
    flags: ANY_TIME,
    execute: getKeys,
    traits: ["inScripts"],
    categories: ["connection"],
    docs: "7.0.0 | O(N) for N commands | Finds the keys in a whole command line, and what it does to them.",
  },
]);

export const commandTableCommands = [
  ...subcommands,
  ...defineSessionCommands("server", [
    {
      name: "command",
      arity: -1,
      flags: ANY_TIME,
      execute: (session, _argv, reply) => replyAll(session, reply, topNames(session)),
      traits: ["inScripts"],
      categories: ["connection"],
      docs: "2.8.13 | O(N) for N commands | Describes all commands.",
    },
    {
      name: "command|help",
      arity: 2,
      flags: ANY_TIME,
      execute: answerHelp("COMMAND", summarize(subcommands)),
      traits: ["inScripts"],
      categories: ["connection"],
      docs: "5.0.0 | O(N) for N commands | Lists the subcommands.",
    },
  ]),
];
