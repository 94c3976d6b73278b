/** Small pieces of the console's sentences, and commands as its caller would type them. Pure. */

import type { Target } from "./snapshot.ts";

const MAX_LISTED = 3;
/** The verbs that both programs have, and that take the flags which select a cluster. */
const CLUSTER_COMMAND =
  /`pika ((?:status|failover|handover|rebalance|move|cancel|drain|retire|accept-loss|verify|ranges|backup|logs)\b[^`]*)`/g;

/** `a`, `a and b`, `a, b, c and 2 more`. */
export function joinNames(names: readonly string[]): string {
  const shown =
    names.length > MAX_LISTED ? [...names.slice(0, MAX_LISTED), `${names.length - MAX_LISTED} more`] : names;
  return shown.length < 2 ? shown.join("") : `${shown.slice(0, -1).join(", ")} and ${shown.at(-1)}`;
}

export function compareNames(a: string, b: string): number {
  return NAME_ORDER.compare(a, b);
}

const NAME_ORDER = new Intl.Collator("en", { numeric: true });

/** Makes a sentence of a manager's text. A first word that may be a name or a field keeps its case. */
export function toSentence(text: string): string {
  const capital = text.replace(/^[a-z](?=[a-z]*[ :,])/, (letter) => letter.toUpperCase());
  return /[.?]$/.test(capital) ? capital : `${capital}.`;
}

/** A whole command line. @param verb the verb with its arguments. */
export function formatCommand({ program, flags }: Target, verb: string): string {
  return [program, verb, ...flags.map(quoteWord)].join(" ");
}

/** Rewrites each `pika …` in backticks, so that it reaches this cluster when it is copied. */
export function adaptCommands(target: Target, text: string): string {
  return text.replaceAll(CLUSTER_COMMAND, (_, verb: string) => `\`${formatCommand(target, verb)}\``);
}

/** For a POSIX shell. */
function quoteWord(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}
