/**
 * The ACL check for a table's users. The dispatcher, EXEC, scripts and ACL DRYRUN all use it. Pure.
 *
 * Invariants
 * 1. A single selector must allow the command with all its keys and channels.
 *    The permissions of several selectors are not combined.
 * 2. No rule allows an admin command, a change of users, or access to another table.
 * 3. A key or channel is denied if matching it against the user's patterns takes too long.
 */

import type { Argv } from "../../base/argv.ts";
import { type ByteRange, matchesAll, matchesGlob } from "../../datatypes/glob.ts";
import type { Pattern, Permissions, SelectorPermissions } from "../../meta/acl/permissions.ts";
import { lowerAscii, READ, WRITE } from "../../meta/acl/selector.ts";
import { EVENTS_PARAMETER } from "../../meta/event-classes.ts";
import { MAX_RULES_LENGTH } from "../../meta/tables/table-users.ts";
import { readKeyRange } from "../keys/key-ranges.ts";
import { readSortOptions } from "../keys/sort-options.ts";
import type { Command } from "./command.ts";
import { CHANNEL } from "./key-access.ts";
import { keyUses } from "./keys.ts";

/** Limits the work of matching one key or channel against all glob patterns of an ACL selector. This many steps take a few ms. */
const MAX_MATCH_STEPS = 1_000_000;

export interface Caller {
  /** The user's login name, in the form `<table>_<user>`. */
  readonly login: string;
  readonly permissions: Permissions;
}

export type Denial =
  | { readonly reason: "command" }
  /** `position` is the index of the argument with the denied key or channel. */
  | { readonly reason: "key" | "channel"; readonly position: number }
  /** An option such as SORT's GET was denied. It reads keys that are not arguments, so it needs read access to all keys. */
  | { readonly reason: "option"; readonly option: string };

const COMMAND_DENIED: Denial = { reason: "command" };
/**
 * The order in which a selector's checks run.
 * If all selectors deny a command, the error comes from the one that got furthest, as in Redis.
 */
const PROGRESS: Readonly<Record<Denial["reason"], number>> = { command: 0, key: 1, channel: 2, option: 3 };

/** Returns the reason why the user may not run the command, or undefined if it may. The arity must have been checked. */
export function permit(caller: Caller, command: Command<never>, argv: Argv): Denial | undefined {
  if (command.isNoAuth) return undefined;
  if (isBeyondUsers(caller, command, argv)) return COMMAND_DENIED;
  let furthest = COMMAND_DENIED;
  for (const selector of caller.permissions.selectors) {
    if (!allowsCommand(selector, command, argv)) continue;
    const denial = checkKeys(selector, command, argv) ?? checkChannels(selector, command, argv);
    if (denial === undefined) return undefined;
    if (isFurther(denial, furthest)) furthest = denial;
  }
  return furthest;
}

/**
 * Whether the command needs an administrator, because it changes or stops the node.
 * The exception is a CONFIG SET that sets only `notify-keyspace-events`, which is a setting of the table.
 */
export function needsAdministrator(command: Command<never>, argv: Argv): boolean {
  if (!command.isAdmin || command.name !== "config|set") return command.isAdmin;
  for (let i = 2; i < argv.count; i += 2) if (argv.text(i).toLowerCase() !== EVENTS_PARAMETER) return true;
  return false;
}

/** Whether any of the user's selectors grants `access` to `key`. If `access` is 0, the key only has to match a key pattern. */
export function permitsKey({ permissions }: Caller, key: Buffer, access: number): boolean {
  const name = { buf: key, start: 0, end: key.length };
  return permissions.selectors.some(({ keys }) => keys === undefined || matchesAny(keys, name, access));
}

/** Whether any selector allows a subscription. */
export function permitsChannel({ permissions }: Caller, channel: Buffer, isPattern: boolean): boolean {
  const name = { buf: channel, start: 0, end: channel.length };
  return permissions.selectors.some(({ channels }) => channels === undefined || hasChannel(channels, name, isPattern));
}

function isBeyondUsers({ login }: Caller, command: Command<never>, argv: Argv): boolean {
  if (command.scope === "data") return command.isAdmin;
  if (needsAdministrator(command, argv) || command.traits.includes("changesUsers")) return true;
  if (command.name !== "select") return false;
  const word = argv.text(1);
  return !/^-?\d+$/.test(word) && word !== login.slice(0, login.lastIndexOf("_"));
}

function allowsCommand(selector: SelectorPermissions, command: Command<never>, argv: Argv): boolean {
  const verdict = selector.verdictOn(command);
  if (typeof verdict === "boolean") return verdict;
  return argv.count > 1 && argv.lengthOf(1) <= MAX_RULES_LENGTH && verdict.has(lowerAscii(argv.text(1)));
}

function checkKeys({ keys }: SelectorPermissions, command: Command<never>, argv: Argv): Denial | undefined {
  if (keys === undefined) return undefined;
  // If invalid arguments hide the keys, no key is checked. The command will fail without touching any.
  for (const { position, access: use } of keyUses(command, argv) ?? []) {
    if (use === CHANNEL) continue;
    const access = (use.needsRead ? READ : 0) | (use.needsWrite ? WRITE : 0);
    if (!matchesAny(keys, argumentAt(argv, position), access)) return { reason: "key", position };
  }
  if (command.scope === "session" && command.traits.includes("showsAnyKey"))
    return coversAll(keys, READ) ? undefined : COMMAND_DENIED;
  if (command.keys.kind === "none" && command.traits.includes("deletesAnyKey"))
    return coversAll(keys, WRITE) ? undefined : COMMAND_DENIED;
  const option = findUnboundedRead(command, argv);
  return option === undefined || coversAll(keys, READ) ? undefined : { reason: "option", option };
}

function coversAll(keys: readonly Pattern[], access: number): boolean {
  return keys.some((pattern) => (pattern.access & access) !== 0 && matchesAll(pattern));
}

/** Finds an option, such as SORT's BY, that makes the command read keys which are not arguments. Returns its name, or undefined. */
function findUnboundedRead(command: Command<never>, argv: Argv): string | undefined {
  const { keys } = command;
  if (keys.kind === "find" && keys.findPrefixes !== undefined && keys.findPrefixes(argv).length > 0) {
    const options = readSortOptions(argv, true);
    return typeof options !== "string" && options.by.kind === "key" ? "BY" : "GET";
  }
  if (command.scope !== "data" || !command.isWalk) return undefined;
  const range = readKeyRange(argv);
  return typeof range !== "string" && range.hasValues ? "STRING_WITH_VALUE" : undefined;
}

function checkChannels({ channels }: SelectorPermissions, command: Command<never>, argv: Argv): Denial | undefined {
  if (channels === undefined || command.scope === "data") return undefined;
  const { traits } = command;
  const isPattern = traits.includes("usesChannelPatterns");
  const end = isPattern || traits.includes("usesChannels") ? argv.count : traits.includes("usesChannel") ? 2 : 0;
  for (let position = 1; position < end; position++) {
    if (!hasChannel(channels, argumentAt(argv, position), isPattern)) return { reason: "channel", position };
  }
  return undefined;
}

function hasChannel(channels: readonly Pattern[], name: ByteRange, isPattern: boolean): boolean {
  if (!isPattern) return matchesAny(channels, name, 0);
  return channels.some(({ buf }) => buf.compare(name.buf, name.start, name.end) === 0);
}

function matchesAny(patterns: readonly Pattern[], name: ByteRange, access: number): boolean {
  const work = { leftSteps: MAX_MATCH_STEPS };
  for (const pattern of patterns) {
    if ((pattern.access & access) === access && matchesGlob(pattern, name, work)) return true;
  }
  return false;
}

function argumentAt(argv: Argv, position: number): ByteRange {
  return { buf: argv.buf, start: argv.start(position), end: argv.end(position) };
}

function isFurther(denial: Denial, other: Denial): boolean {
  if (denial.reason !== other.reason) return PROGRESS[denial.reason] > PROGRESS[other.reason];
  return "position" in denial && "position" in other && denial.position > other.position;
}
