/** What a `+` or `-` rule may name: a category, a command, a subcommand, or the first argument of a command. */

import { CATEGORIES } from "./categories.ts";
import { COMMAND_NAMES } from "./command-names.ts";

export const SYNTAX_FAULT = "Syntax error";
const UNKNOWN_FAULT = "Unknown command or category name in ACL";
const NESTED_FAULT = "Allowing first-arg of a subcommand is not supported";

/** Commands of Redis that do not exist here. A rule may name them, to no effect, so that ported rules load. */
const ABSENT = "failover migrate pfdebug pfselftest psync replconf restore-asking sync".split(" ");
/**
 * The one command with subcommands for which a rule may allow any first argument, as in `+debug|anything`.
 * This matches Redis, whose ACL does not treat the arguments of DEBUG as subcommands.
 */
const OPEN_CONTAINER = "debug";

/**
 * Subcommands that an ACL rule may not name, because the previous release would refuse the stored rule.
 * No rule needs to name them. A rule for `pika` or `@read` also covers them.
 */
const UNNAMED = ["pika|history", "pika|logs"];

const NAMES: ReadonlySet<string> = new Set(
  [...COMMAND_NAMES.trim().split(/\s+/), ...ABSENT].filter((name) => !UNNAMED.includes(name)),
);
const CONTAINERS: ReadonlySet<string> = new Set(
  [...NAMES].filter((name) => name.includes("|")).map((name) => name.slice(0, name.indexOf("|"))),
);

/**
 * Returns Redis's error text if a rule cannot have this target, or undefined if it can.
 * @param target the rule in lower case, without its sign.
 */
export function findTargetFault(target: string, isAllowed: boolean): string | undefined {
  if (target.startsWith("@")) return CATEGORIES.some((name) => name === target.slice(1)) ? undefined : UNKNOWN_FAULT;
  if (isCommand(target)) return undefined;
  const bar = target.lastIndexOf("|");
  if (bar < 0 || !isAllowed) return UNKNOWN_FAULT;
  const command = target.slice(0, bar);
  if (!isCommand(command)) return UNKNOWN_FAULT;
  if (command.includes("|")) return NESTED_FAULT;
  if (bar === target.length - 1) return SYNTAX_FAULT;
  return CONTAINERS.has(command) && command !== OPEN_CONTAINER ? UNKNOWN_FAULT : undefined;
}

function isCommand(name: string): boolean {
  return NAMES.has(name) || CONTAINERS.has(name);
}
