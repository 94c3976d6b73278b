/**
 * Completes the commands that a message suggests, so that the user can paste them into a shell.
 * Each `pika VERB …` in backticks gets the right executable name and the flags that select the cluster. Pure.
 */

import { quoteWord } from "../../node/base/text/quote-word.ts";

export interface CommandTarget {
  readonly program: "pika" | "kubectl pika";
  /** The arguments that select the cluster. They are printed, so they must contain no secret. */
  readonly flags: readonly string[];
}

/** The verbs that `pika` and `kubectl pika` share, and that accept the flags for selecting a cluster. */
const CLUSTER_VERBS: readonly string[] = [
  ...["status", "console", "report", "ranges", "verify"],
  ...["failover", "handover", "rebalance", "move", "cancel", "drain", "retire", "accept-loss"],
  "backup create",
];
/** The verbs that `pika` and `kubectl pika` share, but that cannot select a cluster with `--manager`. */
const LOCAL_VERBS: readonly string[] = ["cli", "logs", "backup list", "backup verify"];
/** The verbs that take cluster-selecting flags only in `kubectl pika`. */
const PLUGIN_VERBS: readonly string[] = ["restart", "lost-writes", "import", "export", "compare"];

/**
 * Rewrites the commands in `text` that act on a cluster, so that they use `target.program` and `target.flags`.
 * Other commands, such as `pika up` or `pika backup run`, stay as they are.
 * A command that cannot reach the cluster through `--manager` gets a note that says where to run it.
 */
export function renderCommands(text: string, target: CommandTarget): string {
  const verbs = [...CLUSTER_VERBS, ...(target.program === "pika" ? [] : PLUGIN_VERBS)];
  return text.replaceAll(/`pika ([^`\n]+)`/g, (whole, line: string) => {
    const matches = (verb: string) => `${line} `.startsWith(`${verb} `);
    const isLocal = LOCAL_VERBS.some(matches);
    if (isLocal && isRemote(target)) return `${whole} (where the cluster runs)`;
    return isLocal || verbs.some(matches) ? `\`${formatCommand(target, line)}\`` : whole;
  });
}

/** Whether the cluster is reached only through its managers, so that its processes and files are out of reach. */
export function isRemote({ flags }: CommandTarget): boolean {
  return flags.includes("--manager");
}

/**
 * Formats a command line for the user to run: `program` (such as `kubectl pika`), `verb`, and the flags that select the cluster.
 * `verb` may include arguments.
 */
export function formatCommand({ program, flags }: CommandTarget, verb: string): string {
  return [program, verb, ...flags.map(quoteWord)].join(" ");
}
