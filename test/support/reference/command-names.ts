/**
 * Generates the list of command names that ACL rules are checked against.
 * The manager needs this list, because it cannot import the command table.
 */

import { sessionCommands } from "../../../node/clients/commands/session-commands.ts";
import { dataCommands } from "../../../node/commands/registry.ts";

const LINE_LENGTH = 120;

/** Returns the path and the text of the generated file. */
export function commandNamesFile(): readonly [path: string, text: string] {
  const lines = [""];
  for (const name of [...dataCommands, ...sessionCommands].map((command) => command.name).toSorted()) {
    const line = `${lines.at(-1)} ${name}`.trimStart();
    if (line.length > LINE_LENGTH) lines.push(name);
    else lines[lines.length - 1] = line;
  }
  const head = "/** The names of all commands, for the parser of ACL rules. `make docs` generates this file. */";
  return ["node/meta/acl/command-names.ts", `${head}\n\nexport const COMMAND_NAMES = \`\n${lines.join("\n")}\n\`;\n`];
}
