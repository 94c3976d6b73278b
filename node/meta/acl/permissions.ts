/** A user's stored rules, prepared for checking commands. node/commands/table/permit.ts does the check. */

import { parseStoredRules, type UserRules } from "./rules.ts";
import { lowerAscii, READ_WRITE, type Selector } from "./selector.ts";

/** The most parsed rule sets that a `PermissionsCache` holds. When it is full, it evicts the oldest. */
export const MAX_CACHED_RULES = 1024;

export interface RuledCommand {
  /** The command's name in lower case. A subcommand is written as in `config|get`. */
  readonly name: string;
  readonly categories: readonly string[];
}

/** A glob pattern in UTF-8, and the access to keys that it gives. */
export interface Pattern {
  readonly buf: Buffer;
  readonly start: 0;
  readonly end: number;
  readonly access: number;
}

/** Whether a command is allowed. A set means that it is allowed only with one of these first arguments (lower case, latin1). */
export type CommandVerdict = boolean | ReadonlySet<string>;

export class SelectorPermissions {
  /** The allowed key patterns, or undefined if all keys are allowed. `channels` works the same way. */
  readonly keys: readonly Pattern[] | undefined;
  readonly channels: readonly Pattern[] | undefined;
  readonly #selector: Selector;
  readonly #verdicts = new Map<string, CommandVerdict>();

  constructor(selector: Selector) {
    const { hasAllKeys, keys, hasAllChannels, channels } = selector;
    this.#selector = selector;
    this.keys = hasAllKeys ? undefined : [...keys].map(([glob, access]) => patternOf(glob, access));
    this.channels = hasAllChannels ? undefined : [...channels].map((glob) => patternOf(glob, READ_WRITE));
  }

  verdictOn(command: RuledCommand): CommandVerdict {
    let verdict = this.#verdicts.get(command.name);
    if (verdict === undefined) {
      verdict = decide(this.#selector, command);
      this.#verdicts.set(command.name, verdict);
    }
    return verdict;
  }
}

export class Permissions {
  /** The rules in their stored form. */
  readonly text: string;
  readonly rules: UserRules;
  /** The permissions of each selector. The first is the root selector, which holds the rules outside parentheses. */
  readonly selectors: readonly SelectorPermissions[];

  constructor(text: string) {
    this.text = text;
    this.rules = parseStoredRules(text);
    this.selectors = [this.rules.root, ...this.rules.selectors].map((selector) => new SelectorPermissions(selector));
  }
}

/** Lets all connections and scripts of a user share one parsed copy of its rules. */
export class PermissionsCache {
  readonly #byText = new Map<string, Permissions>();

  of(text: string): Permissions {
    let permissions = this.#byText.get(text);
    if (permissions === undefined) {
      const [oldest] = this.#byText.keys();
      if (this.#byText.size >= MAX_CACHED_RULES && oldest !== undefined) this.#byText.delete(oldest);
      permissions = new Permissions(text);
      this.#byText.set(text, permissions);
    }
    return permissions;
  }
}

/**
 * Returns whether the selector allows the command. The last rule that names the command,
 * its parent command or one of its categories wins.
 * If that rule denies the command, later rules such as `+select|0` can still allow it with certain first arguments.
 */
function decide({ hasAllCommands, commands }: Selector, { name, categories }: RuledCommand): CommandVerdict {
  const covering = [name, name.split("|")[0], ...categories.map((category) => `@${category}`)];
  const firstArguments = new Set<string>();
  let isAllowed = hasAllCommands;
  for (const [target, allows] of commands) {
    if (covering.includes(target)) {
      isAllowed = allows;
      firstArguments.clear();
    } else if (allows && target.startsWith(`${name}|`)) {
      firstArguments.add(lowerAscii(Buffer.from(target.slice(name.length + 1)).toString("latin1")));
    }
  }
  return isAllowed || (firstArguments.size > 0 && firstArguments);
}

function patternOf(glob: string, access: number): Pattern {
  const buf = Buffer.from(glob);
  return { buf, start: 0, end: buf.length, access };
}
