/**
 * Parses and prints an ACL selector, which is one set of allowed commands, keys and channels.
 * A user may run a command if a single selector allows the command with all its keys and channels.
 * Invariant: parsing the output of `printSelector` gives the same selector again.
 */

import { findTargetFault, SYNTAX_FAULT } from "./rule-targets.ts";

/** The bit flags for read and write access to a key. */
export const READ = 1;
export const WRITE = 2;
export const READ_WRITE = READ | WRITE;

const AFTER_ALL_KEYS =
  "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any effect. Try 'resetkeys' to start with an empty list of patterns";
const AFTER_ALL_CHANNELS =
  "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have any effect. Try 'resetchannels' to start with an empty list of channels";

/** The characters that separate ACL rules. A key or channel pattern may not contain them. */
export const SEPARATORS = /[ \t\n\v\f\r\0]+/;

export interface Selector {
  /** Whether the command rules begin with `+@all`, not with `-@all`. */
  hasAllCommands: boolean;
  /**
   * The command rules in order: `+get` is stored as `get` → true, and `-@write` as `@write` → false.
   * A later rule overrides an earlier one.
   */
  readonly commands: Map<string, boolean>;
  hasAllKeys: boolean;
  /** The access that each glob pattern gives. */
  readonly keys: Map<string, number>;
  hasAllChannels: boolean;
  readonly channels: Set<string>;
}

/** A selector that allows nothing. */
export function createSelector(): Selector {
  return {
    hasAllCommands: false,
    commands: new Map(),
    hasAllKeys: false,
    keys: new Map(),
    hasAllChannels: false,
    channels: new Set(),
  };
}

/**
 * Applies one rule. For an invalid rule, it changes nothing and returns Redis's error text.
 * @param isStored skips the check of the rule's target. A stored rule may have been accepted by a release with more commands.
 */
export function applySelectorRule(selector: Selector, word: string, isStored: boolean): string | undefined {
  const lower = lowerAscii(word);
  if (lower === "allkeys" || lower === "~*" || lower === "resetkeys") {
    selector.hasAllKeys = lower !== "resetkeys";
    selector.keys.clear();
  } else if (lower === "allchannels" || lower === "&*" || lower === "resetchannels") {
    selector.hasAllChannels = lower !== "resetchannels";
    selector.channels.clear();
  } else if (["allcommands", "+@all", "nocommands", "-@all"].includes(lower)) {
    selector.hasAllCommands = lower === "allcommands" || lower === "+@all";
    selector.commands.clear();
  } else if (word.startsWith("~") || word.startsWith("%")) return addKeyPattern(selector, word);
  else if (word.startsWith("&")) return addChannelPattern(selector, word.slice(1));
  else if (word.startsWith("+") || word.startsWith("-")) return addCommandRule(selector, lower, isStored);
  else return SYNTAX_FAULT;
  return undefined;
}

/** Formats the selector as ACL LIST shows it. */
export function printSelector(selector: Selector): string {
  const channels = selector.hasAllChannels ? "&*" : `resetchannels ${printChannels(selector)}`;
  const parts = [printKeys(selector), channels, printCommands(selector)];
  return splitWords(parts.join(" ")).join(" ");
}

export function printCommands({ hasAllCommands, commands }: Selector): string {
  const rules = [...commands].map(([target, isAllowed]) => `${isAllowed ? "+" : "-"}${target}`);
  return [hasAllCommands ? "+@all" : "-@all", ...rules].join(" ");
}

export function printKeys({ hasAllKeys, keys }: Selector): string {
  if (hasAllKeys) return "~*";
  const prefixOf = (access: number) => (access === READ_WRITE ? "" : access === READ ? "%R" : "%W");
  return [...keys].map(([pattern, access]) => `${prefixOf(access)}~${pattern}`).join(" ");
}

export function printChannels({ hasAllChannels, channels }: Selector): string {
  return hasAllChannels ? "&*" : [...channels].map((pattern) => `&${pattern}`).join(" ");
}

export function splitWords(rules: string): string[] {
  return rules.split(SEPARATORS).filter((word) => word !== "");
}

/** Lower-cases only ASCII letters. `toLowerCase` would also turn some non-ASCII characters into ASCII letters. */
export function lowerAscii(text: string): string {
  return text.replace(/[A-Z]+/g, (letters) => letters.toLowerCase());
}

function addKeyPattern(selector: Selector, word: string): string | undefined {
  if (selector.hasAllKeys) return AFTER_ALL_KEYS;
  const head = /^(?:%(r|w|rw|wr))?~/.exec(lowerAscii(word));
  if (head === null || SEPARATORS.test(word)) return SYNTAX_FAULT;
  const pattern = word.slice(head[0].length);
  const given = head[1] === "r" ? READ : head[1] === "w" ? WRITE : READ_WRITE;
  const access = given | (selector.keys.get(pattern) ?? 0);
  // Read and write access to `*` is printed as `~*`. Treat it as that rule, so that the printed form parses to the same selector.
  if (pattern === "*" && access === READ_WRITE) return applySelectorRule(selector, "~*", true);
  selector.keys.set(pattern, access);
  return undefined;
}

function addChannelPattern(selector: Selector, pattern: string): string | undefined {
  if (selector.hasAllChannels) return AFTER_ALL_CHANNELS;
  if (SEPARATORS.test(pattern)) return SYNTAX_FAULT;
  selector.channels.add(pattern);
  return undefined;
}

function addCommandRule({ commands }: Selector, rule: string, isStored: boolean): string | undefined {
  const isAllowed = rule.startsWith("+");
  const target = rule.slice(1);
  const fault = isStored ? undefined : findTargetFault(target, isAllowed);
  if (fault !== undefined) return fault;
  if (SEPARATORS.test(target)) return SYNTAX_FAULT;
  for (const earlier of commands.keys()) {
    if (earlier === target || earlier.startsWith(`${target}|`)) commands.delete(earlier);
  }
  commands.set(target, isAllowed);
  return undefined;
}
