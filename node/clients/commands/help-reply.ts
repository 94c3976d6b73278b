/** Builds the HELP reply of a command with subcommands, in Redis's format. */

import type { Execute, SessionCommands } from "./session-rows.ts";

type HelpLine = readonly [syntax: string, what: string];

/** Makes the HELP subcommand of `container`, which is given in upper case. */
export function answerHelp(container: string, lines: readonly HelpLine[]): Execute {
  return (_session, _argv, reply) => {
    reply.array(2 * lines.length + 3);
    reply.simple(`${container} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:`);
    for (const [syntax, what] of lines) {
      reply.simple(syntax);
      reply.simple(`    ${what}`);
    }
    reply.simple("HELP");
    reply.simple(reply.isRedis74 ? "    Print this help." : "    Prints this help.");
  };
}

/**
 * Builds the lines of a HELP reply from the subcommands' summaries.
 * `syntax` maps a subcommand's name to the arguments to show after it.
 */
export function summarize(subcommands: SessionCommands, syntax: Readonly<Record<string, string>> = {}): HelpLine[] {
  return subcommands.map(({ name, summary }) => {
    const word = name.slice(name.indexOf("|") + 1);
    return [`${word.toUpperCase()} ${syntax[word] ?? ""}`.trim(), summary];
  });
}
